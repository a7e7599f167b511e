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
	exporterLabel = "narad-cluster-auth-v1" // also the input of the legacy token
	exporterSize  = 32
	macSize       = sha256.Size
	proofSize     = macSize + len(model.ID{})
)

// role says which end a proof comes from. A proof for one role is not valid for the other.
type role string

const (
	roleClient role = "client"
	roleServer role = "server"
)

// ErrProof means that one end did not prove to the other that it knows the cluster secret.
var ErrProof = errors.New("invalid auth")

// proof returns an HMAC that proves knowledge of the secret, followed by the sender's cluster id.
// The TLS exporter binds the proof to the session, so it cannot be replayed in another one.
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

// legacyToken returns the token that a release without proofs sends. Such a client never
// authenticates the server (NET-6).
func (s security) legacyToken() []byte {
	mac := hmac.New(sha256.New, s.secret)
	mac.Write([]byte(exporterLabel))
	return mac.Sum(nil)
}

// accept is the server's side of authenticating a new stream. It reads the client's proof, limited
// to authFrameMax, and responds with its own. It allocates nothing based on lengths that the client
// declares.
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

// initiate is the client's side of authenticating a new stream. It sends its proof and verifies the
// server's before any request is sent.
func (s security) initiate(stream io.ReadWriter, state *tls.ConnectionState) error {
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

// frameOfRole is the frame type in which each end sends its proof.
var frameOfRole = map[role]frameType{roleClient: frameAuthClient, roleServer: frameAuthServer}

// prove sends this end's proof.
func (s security) prove(w io.Writer, r role, state *tls.ConnectionState) error {
	own, err := s.proof(r, state, s.ownCluster())
	if err != nil {
		return err
	}
	return writeProof(w, frameOfRole[r], own)
}

// verify reads the other end's proof and checks the secret, then the cluster id. A node of another
// cluster is rejected even if it knows the secret.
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

// clusterError rejects a peer that knows the secret but belongs to another cluster.
type clusterError struct{ theirs, own model.ID }

func (e *clusterError) Error() string { return twoClusters(e.theirs, e.own) }

// Is also matches ErrProof, because the error closes the connection in the same way.
func (e *clusterError) Is(target error) bool {
	return target == ErrProof || target == model.ErrOtherCluster
}

// rejection returns the reason to send to a rejected peer, worded from the peer's point of view.
func rejection(err error) string {
	if other := (*clusterError)(nil); errors.As(err, &other) {
		return twoClusters(other.own, other.theirs)
	}
	return ErrProof.Error()
}

func twoClusters(peer, own model.ID) string {
	return fmt.Sprintf("%v: the peer belongs to cluster %s, this node to cluster %s", model.ErrOtherCluster, peer, own)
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
