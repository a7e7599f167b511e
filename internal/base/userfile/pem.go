package userfile

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
)

// PEMBytesMax bounds a certificate, key or CA file. A system's bundle of CAs has about 250 KiB.
const PEMBytesMax = 4 << 20

// ReadPEM reads a file that must hold at least one PEM block.
func ReadPEM(path string) ([]byte, error) {
	text, err := ReadText(path, PEMBytesMax)
	if err != nil {
		return nil, err
	}
	if block, _ := pem.Decode(text); block == nil {
		return nil, Errorf(path, 0, "no certificate or key in PEM form (from -----BEGIN to -----END)")
	}
	return text, nil
}

// ReadKeyPair reads a certificate chain and its private key from PEM files.
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	chain, err := ReadPEM(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadPEM(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%s with the key %s: %w", certFile, keyFile, err)
	}
	return pair, nil
}
