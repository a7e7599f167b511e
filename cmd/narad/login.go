package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/userfile"
)

const defaultServer = "127.0.0.1:7942"

// app holds what the client commands share: the server, the credentials and the output format.
type app struct {
	stdio
	root *cobra.Command // its persistent flags are the ones below

	server, user, password, caFile, ctx string
	passwordStdin, json                 bool
}

func newApp(io stdio, root *cobra.Command) *app {
	r := &app{stdio: io, root: root}
	flags := root.PersistentFlags()
	flags.StringVarP(&r.server, "server", "s", "", "node URL, or several separated by commas (environment: NARAD_ADDR; default "+defaultServer+")")
	flags.StringVarP(&r.user, "user", "u", "", "user name (environment: NARAD_USER)")
	flags.StringVarP(&r.password, "password", "p", "", "password (environment: NARAD_PASS); other processes can see it, so prefer --password-stdin")
	flags.BoolVar(&r.passwordStdin, "password-stdin", false, "read the password from the first line of standard input")
	flags.StringVar(&r.caFile, "ca-file", "", "PEM file with the CA certificates for https servers (environment: NARAD_CA_FILE; default: the system's)")
	flags.StringVar(&r.ctx, "ctx", "", "use this saved context (see 'narad ctx'); the connection variables must be unset")
	flags.BoolVar(&r.json, "json", false, "print JSON instead of tables and text; messages are printed as one object per line")
	return r
}

// given reports whether a persistent flag was set on the command line.
func (r *app) given(flag string) bool { return r.root.PersistentFlags().Changed(flag) }

// login is a server and the credentials for it; an empty field is not set.
type login struct {
	Server   string `json:"server"`
	User     string `json:"user,omitempty"`
	Password string `json:"password,omitempty"`
	CAFile   string `json:"ca_file,omitempty"`
}

// environment lists the variables of a login, in the order of its fields.
var environment = [...]string{"NARAD_ADDR", "NARAD_USER", "NARAD_PASS", "NARAD_CA_FILE"}

// login returns the server and the credentials of a command. It may prompt for the password.
func (r *app) login() (login, error) {
	l, err := r.configuredLogin()
	if err == nil {
		err = r.readPassword(&l)
	}
	if err == nil {
		l.Password = acceptedPassword(r.root.Context(), l, r.err)
	}
	return l, err
}

// configuredLogin resolves each connection setting from the flag, the environment, the selected context or the
// default, in that order, but leaves the password flags to readPassword. With --ctx the variables must be unset,
// so that a leftover variable cannot redirect a command.
func (r *app) configuredLogin() (login, error) {
	saved, err := loadContexts()
	if err != nil {
		return login{}, err
	}
	var l login
	if r.given("ctx") {
		for _, name := range environment {
			if getenv(name) != "" {
				return l, usagef("--ctx %s: %s is set as well; unset it", r.ctx, name)
			}
		}
		if l, err = saved.find(r.ctx); err != nil {
			return l, usagef("--ctx: %w", err)
		}
	} else {
		l = saved.Contexts[saved.Current]
		for i, field := range []*string{&l.Server, &l.User, &l.Password, &l.CAFile} {
			switch v := getenv(environment[i]); {
			case v == "":
			case field == &l.Password:
				*field = os.Getenv(environment[i]) // acceptedPassword decides about its line ending
			default:
				*field = v
			}
		}
	}
	if r.given("server") {
		if r.server == "" { // probably an unset shell variable; the default may be another cluster
			return l, usagef("--server is empty: want the base URL of a node")
		}
		l.Server = r.server
	}
	if r.given("user") {
		l.User = r.user
	}
	if r.given("ca-file") {
		l.CAFile = r.caFile
	}
	l.Server = cmp.Or(l.Server, defaultServer)
	return l, nil
}

// readPassword sets the login's password from --password or --password-stdin, if either was given.
func (r *app) readPassword(l *login) (err error) {
	switch {
	case r.given("password") && r.passwordStdin:
		return usagef("--password and --password-stdin exclude each other")
	case r.given("password"):
		l.Password = r.password
	case r.passwordStdin:
		if l.Password, err = r.askSecret("password"); err != nil {
			return fmt.Errorf("--password-stdin: %w", err)
		}
	}
	return nil
}

// open returns a client for the chosen server.
func (r *app) open(opts ...client.Option) (*client.Client, error) {
	l, err := r.login()
	if err != nil {
		return nil, err
	}
	return r.connect(l, opts...)
}

// openAt makes a client for another server of the same cluster, with the same login.
func (r *app) openAt(server string, opts ...client.Option) (*client.Client, error) {
	l, err := r.login()
	if err != nil {
		return nil, err
	}
	l.Server = server
	return r.connect(l, opts...)
}

// connect returns a client for a login.
func (r *app) connect(l login, opts ...client.Option) (*client.Client, error) {
	c, err := l.client(append([]client.Option{client.WithLogger(warnings(r.err))}, opts...)...)
	if err != nil {
		return nil, usageError{err}
	}
	if l.User != "" {
		r.warnPlain(l.User, c.Nodes())
	}
	return c, nil
}

func (l login) client(opts ...client.Option) (*client.Client, error) {
	opts = append([]client.Option{client.WithName("narad-cli/" + version())}, opts...)
	if l.CAFile != "" {
		bundle, err := userfile.ReadPEM(l.CAFile)
		if err != nil {
			return nil, fmt.Errorf("CA file %w", err)
		}
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(bundle) {
			return nil, fmt.Errorf("CA file %s holds no certificate in PEM form", l.CAFile)
		}
		opts = append(opts, client.WithTLS(&tls.Config{RootCAs: roots}))
	}
	if l.User != "" {
		opts = append(opts, client.WithBasicAuth(l.User, l.Password))
	}
	return client.New(l.Server, opts...)
}

// warnings returns a logger that prints the client's warnings, such as long retry delays, to w.
func warnings(w io.Writer) *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{
		Level: slog.LevelWarn,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
				return slog.Attr{}
			}
			return a
		},
	}))
}

// ask returns the RunE of a command that calls a node. It prints the result of f unless that is nil, and
// prefixes an error with the action and the arguments.
func (r *app) ask(doing string, f func(ctx context.Context, cl *client.Client, args []string) (any, error), opts ...client.Option) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		cl, err := r.open(opts...)
		if err != nil {
			return err
		}
		result, err := f(cmd.Context(), cl, args)
		switch {
		case errors.As(err, &usageError{}):
			return err
		case err != nil:
			what := doing
			for _, arg := range args {
				what += fmt.Sprintf(" %q", arg)
			}
			return fmt.Errorf("%s: %w", what, err)
		case result == nil:
			return nil
		}
		return r.print(result)
	}
}

// warnPlain warns when credentials are about to cross a network unencrypted.
func (r *app) warnPlain(user string, servers []string) {
	for _, server := range servers {
		if host := plaintextHost(server); host != "" {
			fmt.Fprintf(r.err, "warning: sending credentials for %q over plain http to %s; use an https:// server URL\n", user, host)
		}
	}
}

// plaintextHost returns the host of a server that is reached over a network without TLS, and otherwise "".
func plaintextHost(server string) string {
	u, err := url.Parse(server)
	if err != nil || u.Scheme != "http" || loopback(u.Hostname()) {
		return ""
	}
	return u.Host
}

func loopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// passwordProbeTimeout bounds the requests that find out which form of a password is right.
const passwordProbeTimeout = 10 * time.Second

// acceptedPassword returns the password of a login, without its line ending or byte order mark if the server
// accepts only that form (INP-3). Either form can be right: the same Kubernetes Secret provides
// NARAD_ADMIN_PASSWORD and NARAD_PASS, and a root user created by an earlier release has the line ending in
// its password. A password that needs no trimming costs no request.
func acceptedPassword(ctx context.Context, l login, warnTo io.Writer) string {
	trimmed := l
	if trimmed.Password = userfile.TrimValue(l.Password); trimmed == l || l.User == "" {
		return l.Password
	}
	ctx, cancel := context.WithTimeout(ctx, passwordProbeTimeout)
	defer cancel()
	if !rejects(ctx, l) || rejects(ctx, trimmed) {
		return l.Password
	}
	fmt.Fprintln(warnTo, "warning: the password was accepted only without its line ending or byte order mark; remove that to avoid a failed login with each command")
	return trimmed.Password
}

// rejects reports whether a node rejects the credentials. Any request would do.
func rejects(ctx context.Context, l login) bool {
	cl, err := l.client(client.WithBackoff(time.Millisecond, time.Millisecond))
	if err != nil {
		return false // the command reports it
	}
	defer cl.Close()
	_, err = cl.Schemas(ctx, "password-check")
	apiErr, ok := errors.AsType[*client.Error](err)
	return ok && (apiErr.Status == http.StatusUnauthorized || apiErr.Status == http.StatusTooManyRequests)
}
