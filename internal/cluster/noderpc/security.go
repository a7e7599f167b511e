package noderpc

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/narad-mq/narad/internal/base/model"
)

// Settings of connections.
const (
	alpnV3 = "narad-cluster-quic-v3"
	alpnV1 = "narad-cluster-quic-v1" // the legacy bridge, NET-6

	serverName         = "narad" // a placeholder; without one, TLS would use the peer's address
	certLifetime       = 365 * 24 * time.Hour
	sessionCacheSize   = 2 // sessions kept per peer address
	idleTimeout        = 30 * time.Second
	keepAlive          = 10 * time.Second
	streamWindow       = 1 << 20
	streamWindowMax    = 16 << 20
	connWindow         = 4 << 20
	connWindowMax      = 64 << 20
	incomingStreams    = 256 // per connection
	connectionIDLength = 8

	// initialPacketSize is QUIC's minimum, which fits an MTU of 1280 with IPv6 too. The library's default of 1280
	// bytes does not. Path MTU discovery raises the size after the handshake (NET-10).
	initialPacketSize = 1200
)

// Codes a connection is closed with.
const (
	closeDone     quic.ApplicationErrorCode = 0 // the closing end no longer needs the connection
	closeRejected quic.ApplicationErrorCode = 1 // a stream did not prove the cluster secret
	closeBusy     quic.ApplicationErrorCode = 2 // the server is full or stopping, and ran no unanswered request
	closeSilent   quic.ApplicationErrorCode = 3 // a ping got no pong, and nothing else arrived
)

// Codes a stream is reset with.
const (
	streamDone     quic.StreamErrorCode = 0
	streamPartial  quic.StreamErrorCode = 1 // half a frame was written
	streamProtocol quic.StreamErrorCode = 2 // a malformed frame arrived
)

// ErrNoSecret means that a secured node has no cluster secret, so it must not talk to other nodes
// (CFG-5).
var ErrNoSecret = errors.New("node RPC of a secured node needs NARAD_CLUSTER_SECRET")

// security is the authentication configuration of a client or server.
type security struct {
	secret      []byte // empty = streams are not authenticated
	allowLegacy bool
	node        string          // the id that a server names in its certificate; "" = none
	cluster     func() model.ID // this node's cluster id, if known; may be nil
}

func newSecurity(secret []byte, secured, allowLegacy bool, cluster func() model.ID) (security, error) {
	if secured && len(secret) == 0 {
		return security{}, ErrNoSecret
	}
	return security{secret: secret, allowLegacy: allowLegacy, cluster: cluster}, nil
}

// protocols returns the ALPN names to offer, the preferred one first. The legacy protocol requires
// a secret.
func (s security) protocols() []string {
	if s.allowLegacy && len(s.secret) > 0 {
		return []string{alpnV3, alpnV1}
	}
	return []string{alpnV3}
}

// serverTLS returns a listener's configuration, with a new self-signed certificate.
func (s security) serverTLS(now time.Time) (*tls.Config, error) {
	cert, err := selfSigned(now, s.node)
	if err != nil {
		return nil, fmt.Errorf("make the certificate of node RPC: %w", err)
	}
	return &tls.Config{Certificates: []tls.Certificate{cert}, NextProtos: s.protocols(), MinVersion: tls.VersionTLS13}, nil
}

// clientTLS returns the configuration for one peer address. Each address has its own session cache,
// because all peers share a server name and sessions are valid for only one peer.
func (s security) clientTLS() *tls.Config {
	return &tls.Config{
		ServerName: serverName,
		NextProtos: s.protocols(),
		MinVersion: tls.VersionTLS13,
		// The certificate's issuer and dates are irrelevant. Trust comes from the proof of the
		// secret, which is bound to the TLS session (NET-1).
		InsecureSkipVerify: true,
		ClientSessionCache: tls.NewLRUClientSessionCache(sessionCacheSize),
	}
}

// quicConfig returns the configuration for either end. streams is how many streams the peer may
// open.
func quicConfig(streams int64) *quic.Config {
	return &quic.Config{
		InitialPacketSize:              initialPacketSize,
		HandshakeIdleTimeout:           handshakeTimeout,
		MaxIdleTimeout:                 idleTimeout,
		KeepAlivePeriod:                keepAlive,
		InitialStreamReceiveWindow:     streamWindow,
		MaxStreamReceiveWindow:         streamWindowMax,
		InitialConnectionReceiveWindow: connWindow,
		MaxConnectionReceiveWindow:     connWindowMax,
		MaxIncomingStreams:             streams,
		MaxIncomingUniStreams:          -1, // none
	}
}

// selfSigned makes the certificate of this process.
func selfSigned(now time.Time, node string) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return tls.Certificate{}, err
	}
	template := x509.Certificate{
		SerialNumber: serial,
		Subject:      pkix.Name{CommonName: serverName},
		NotBefore:    now,
		NotAfter:     now.Add(certLifetime),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		DNSNames:     []string{serverName},
	}
	if node != "" {
		template.Subject.OrganizationalUnit = []string{node}
	}
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, &key.PublicKey, key)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}
