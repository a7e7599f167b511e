package httpapi

import "github.com/narad-mq/narad/internal/base/access"

const sessionPath = "/v1/session"

// consoleClient is the X-Narad-Client of the web console.
const consoleClient = "narad-console"

// sessionChallenge replaces the Basic challenge, to which a browser responds with a password prompt of its own.
const sessionChallenge = `Bearer realm="narad"`

// challenge returns the WWW-Authenticate header of a 401 (AUTH-2, SES-6).
func (c *call) challenge() string {
	_, hasToken := access.SessionToken(c.req.Header.Get("Authorization"))
	if hasToken || c.path == sessionPath || c.req.Header.Get(clientHeader) == consoleClient {
		return sessionChallenge
	}
	return challenge
}

func (a *API) getSession(c *call, be *Backends) error { return c.ok(be.Admin.Session(c.by())) }

func (a *API) signIn(c *call, be *Backends) error { return c.created(be.Admin.SignIn(c.by())) }

func (a *API) signOut(c *call, be *Backends) error { return c.done(be.Admin.SignOut(c.by())) }
