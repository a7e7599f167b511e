package main

import (
	"crypto/x509"
	"errors"
	"net/http"
	"strings"
	"syscall"

	"github.com/narad-mq/narad/client"
)

// advice is the way out of a failure to get through to a node, in terms of this command's flags;
// "" where the error has said all.
func advice(err error) string {
	var refused *client.Error
	switch {
	case errors.As(err, &x509.UnknownAuthorityError{}):
		return "Name the CA that signed the node's certificate with --ca-file or NARAD_CA_FILE."
	case errors.As(err, &x509.HostnameError{}):
		return "Call the node by a name that its certificate has, or give it one with this name in its subjectAltName."
	case errors.Is(err, http.ErrSchemeMismatch):
		return "The node has no TLS: begin --server or NARAD_ADDR with http://."
	case errors.As(err, &refused) && strings.Contains(refused.Message, "HTTP request to an HTTPS server"): // net/http's words
		return "The node has TLS: begin --server or NARAD_ADDR with https://."
	case errors.Is(err, syscall.ECONNREFUSED):
		return "No node listens there. Name one, or several with commas, in --server or NARAD_ADDR; 'narad server start --dev' runs one."
	case errors.Is(err, client.ErrUnauthenticated):
		return "User and password come from --user and --password-stdin, NARAD_USER and NARAD_PASS, or 'narad ctx add'."
	}
	return ""
}
