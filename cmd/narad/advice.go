package main

import (
	"crypto/x509"
	"errors"
	"net/http"
	"os"
	"regexp"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

// advice is the way out of a failure to get through to a node, in terms of this command's flags;
// "" where the error has said all.
func advice(err error, root *cobra.Command) string {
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
	case errors.Is(err, client.ErrUnauthenticated) && userWithoutPassword(root):
		return "No password was given with --user: add --password-stdin, or set NARAD_PASS."
	case errors.Is(err, client.ErrUnauthenticated):
		return "User and password come from --user and --password-stdin, NARAD_USER and NARAD_PASS, or 'narad ctx add'."
	}
	return ""
}

// userWithoutPassword: what was sent then is no password, or that of the context's user.
func userWithoutPassword(root *cobra.Command) bool {
	given := root.PersistentFlags().Changed
	return given("user") && !given("password") && !given("password-stdin") && os.Getenv("NARAD_PASS") == ""
}

// clientPrefix is how the errors of package client begin, wherever in a chain they stand.
var clientPrefix = regexp.MustCompile(`(?m)(^|: )narad( client)?: `)

// errorText is an error for a line that says already whose it is.
// It may quote a server or a user, so control characters are escaped.
func errorText(err error) string {
	text := strings.ReplaceAll(err.Error(), "\r\n", "\n") // as in the error page of a proxy
	return printable(clientPrefix.ReplaceAllString(text, "$1"), false)
}

// didYouMean is a line that names the commands an unknown verb may stand for: those of that name
// anywhere, else those of a similar one in its place. "" = none.
func didYouMean(parent *cobra.Command, args []string) string {
	if !parent.HasSubCommands() || len(args) == 0 {
		return ""
	}
	meant := commandsNamed(parent.Root(), args[0])
	if meant == nil {
		parent.SuggestionsMinimumDistance = 2
		for _, name := range parent.SuggestionsFor(args[0]) {
			meant = append(meant, parent.CommandPath()+" "+name)
		}
	}
	if meant == nil {
		return ""
	}
	return "\nDid you mean '" + strings.Join(meant, "' or '") + "'?"
}

func commandsNamed(below *cobra.Command, name string) (paths []string) {
	for _, c := range below.Commands() {
		if c.Name() == name || c.HasAlias(name) {
			paths = append(paths, c.CommandPath())
		}
		paths = append(paths, commandsNamed(c, name)...)
	}
	return paths
}
