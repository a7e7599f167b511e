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

// advice suggests, in terms of this command's flags, how to fix a failure to reach a node. It returns "" if
// there is nothing to add to the error.
func advice(err error, root *cobra.Command) string {
	var apiErr *client.Error
	switch {
	case errors.As(err, &x509.UnknownAuthorityError{}):
		return "Pass the CA that signed the node's certificate with --ca-file or NARAD_CA_FILE."
	case errors.As(err, &x509.HostnameError{}):
		return "Use a host name that the node's certificate lists, or add this name to the certificate's subjectAltName."
	case errors.Is(err, http.ErrSchemeMismatch):
		return "The node does not use TLS: begin --server or NARAD_ADDR with http://."
	case errors.As(err, &apiErr) && strings.Contains(apiErr.Message, "HTTP request to an HTTPS server"): // the text of net/http
		return "The node uses TLS: begin --server or NARAD_ADDR with https://."
	case errors.Is(err, syscall.ECONNREFUSED):
		return "No node is listening there. Set --server or NARAD_ADDR to one or more comma-separated addresses, or start a node with 'narad server start --dev'."
	case errors.Is(err, client.ErrUnauthenticated) && userWithoutPassword(root):
		return "No password was given with --user: add --password-stdin, or set NARAD_PASS."
	case errors.Is(err, client.ErrUnauthenticated):
		return "User and password come from --user and --password-stdin, NARAD_USER and NARAD_PASS, or 'narad ctx add'."
	}
	return ""
}

// userWithoutPassword reports whether --user came without a password. The request then carried no password, or
// that of the context's user.
func userWithoutPassword(root *cobra.Command) bool {
	given := root.PersistentFlags().Changed
	return given("user") && !given("password") && !given("password-stdin") && os.Getenv("NARAD_PASS") == ""
}

// clientPrefix matches the prefix of the errors of package client, anywhere in a chain of errors.
var clientPrefix = regexp.MustCompile(`(?m)(^|: )narad( client)?: `)

// errorText formats an error for a line that already starts with "narad:". The error may quote a server or a
// user, so control characters are escaped.
func errorText(err error) string {
	text := strings.ReplaceAll(err.Error(), "\r\n", "\n") // as in the error page of a proxy
	return printable(clientPrefix.ReplaceAllString(text, "$1"), false)
}

// didYouMean suggests commands for an unknown subcommand: commands of that name anywhere in the tree, or else
// similarly named subcommands of parent. It returns "" if there are none.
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
