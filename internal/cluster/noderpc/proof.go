package noderpc

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"

	"github.com/narad-mq/narad/internal/base/model"
)

const (
	exporterLabel = "narad-cluster-auth-v1" // and what the legacy token is made over
	exporterSize  = 32
	macSize       = sha256.Size
	proofSize     = macSize + len(model.ID{})
)

// role is whose proof it is: one end's is never good for the other's.
type role string

const (
	roleClient role = "client"
	roleServer role = "server"
)

// ErrProof: one of the two ends did not prove the cluster secret to the other.
var ErrProof = errors.New("invalid auth")

// proof is what one end of a session shows for the secret, with the cluster it is of. It is
// bound to the session by its exporter, so that it is of no use in another.
func (s security) proof(r role, state *tls.ConnectionState, cluster model.ID) ([]byte, error) {
	ekm, err := state.ExportKeyingMaterial(exporterLabel, nil, exporterSize)
	if err != nil {
		return nil, fmt.Errorf("export keying material: %w", err)
	}
	mac := hmac.New(sha256.New, s.secret)
	mac.Write([]byte(r))
	mac.Write(ekm)
	mac.Write(cluster[:])
	return append(mac.Sum(nil), cluster[:]...), nil
}

// legacyToken is what a release before the proofs shows, and never verifies of the other
// end (NET-6).
func (s security) legacyToken() []byte {
	mac := hmac.New(sha256.New, s.secret)
	mac.Write([]byte(exporterLabel))
	return mac.Sum(nil)
}

// accept is the server's part on a new stream of a session: it reads the client's proof
// under the cap that holds before authentication, and answers with its own. It allocates
// nothing by what the client declares.
func (s security) accept(stream io.ReadWriter, state *tls.ConnectionState) error {
	if len(s.secret) == 0 {
		return nil
	}
	if state.NegotiatedProtocol == alpnV1 {
		var token [macSize]byte
		err := readProof(stream, frameAuthClient, token[:])
		if err == nil && !hmac.Equal(token[:], s.legacyToken()) {
			err = ErrProof
		}
		return err
	}
	if err := s.verify(stream, roleClient, state); err != nil {
		return err
	}
	return s.prove(stream, roleServer, state)
}

// show is the client's part: it sends its proof and verifies the server's, before any
// request may go out.
func (s security) show(stream io.ReadWriter, state *tls.ConnectionState) error {
	if len(s.secret) == 0 {
		return nil
	}
	if state.NegotiatedProtocol == alpnV1 {
		return writeProof(stream, frameAuthClient, s.legacyToken())
	}
	if err := s.prove(stream, roleClient, state); err != nil {
		return err
	}
	if err := s.verify(stream, roleServer, state); err != nil {
		return fmt.Errorf("cluster rpc: read server auth proof: %w", err)
	}
	return nil
}

// frameOfRole is the frame in which each end shows its proof.
var frameOfRole = map[role]frameType{roleClient: frameAuthClient, roleServer: frameAuthServer}

// prove sends this end's proof.
func (s security) prove(w io.Writer, r role, state *tls.ConnectionState) error {
	own, err := s.proof(r, state, s.ownCluster())
	if err != nil {
		return err
	}
	return writeProof(w, frameOfRole[r], own)
}

// verify reads the other end's proof and holds it to the secret, then to the cluster: one
// that knows the secret and is of another cluster is refused all the same.
func (s security) verify(stream io.Reader, r role, state *tls.ConnectionState) error {
	var got [proofSize]byte
	if err := readProof(stream, frameOfRole[r], got[:]); err != nil {
		return err
	}
	cluster := model.ID(got[macSize:])
	want, err := s.proof(r, state, cluster)
	switch {
	case err != nil:
		return err
	case !hmac.Equal(got[:], want):
		return ErrProof
	case cluster.Differs(s.ownCluster()):
		return &clusterError{theirs: cluster, own: s.ownCluster()}
	}
	return nil
}

func (s security) ownCluster() model.ID {
	if s.cluster == nil {
		return model.ID{}
	}
	return s.cluster()
}

// clusterError is the refusal of a peer that knows the secret and is of another cluster.
type clusterError struct{ theirs, own model.ID }

func (e *clusterError) Error() string { return twoClusters(e.theirs, e.own) }

// Is makes it an ErrProof too: it ends a connection as one does.
func (e *clusterError) Is(target error) bool {
	return target == ErrProof || target == model.ErrOtherCluster
}

// rejection is what a refused peer is told: the same, as it looks from there.
func rejection(err error) string {
	if other := (*clusterError)(nil); errors.As(err, &other) {
		return twoClusters(other.own, other.theirs)
	}
	return ErrProof.Error()
}

func twoClusters(peer, own model.ID) string {
	return fmt.Sprintf("%v: the peer is of cluster %s, this node of cluster %s", model.ErrOtherCluster, peer, own)
}

func writeProof(w io.Writer, kind frameType, body []byte) error {
	frame := appendHead(make([]byte, 0, headerSize+len(body)), frameHead{kind: kind, size: len(body)})
	if _, err := w.Write(append(frame, body...)); err != nil {
		return fmt.Errorf("cluster rpc: write auth proof: %w", err)
	}
	return nil
}

// readProof reads one frame of at most 64 bytes, whose body has the size of into.
func readProof(r io.Reader, kind frameType, into []byte) error {
	var scratch [headerSize]byte
	head, err := readHead(r, &scratch, authFrameMax)
	if err != nil {
		return err
	}
	if head.kind != kind || head.id != 0 || head.size != len(into) {
		return fmt.Errorf("%w: frame of type %d and %d bytes", ErrProof, head.kind, head.size)
	}
	_, err = io.ReadFull(r, into)
	return err
}
