package httpapi

import (
	"github.com/narad-mq/narad/internal/service/admin"
)

func (a *API) listUsers(c *call, be *Backends) error { return c.ok(be.Admin.ListUsers(c.by())) }

func (a *API) getUser(c *call, be *Backends) error { return c.ok(be.Admin.User(c.by(), c.name)) }

func (a *API) createUser(c *call, be *Backends) error {
	return c.created(be.Admin.CreateUser(c.req.Context(), c.by(), jsonInput[admin.CreateUserRequest](a, c)))
}

func (a *API) deleteUser(c *call, be *Backends) error {
	return c.done(be.Admin.DeleteUser(c.req.Context(), c.by(), c.name))
}

func (a *API) setGrants(c *call, be *Backends) error {
	return c.ok(be.Admin.SetGrants(c.req.Context(), c.by(), c.name, jsonInput[admin.GrantsRequest](a, c)))
}

func (a *API) setPassword(c *call, be *Backends) error {
	return c.done(be.Admin.SetPassword(c.req.Context(), c.by(), c.name, jsonInput[admin.PasswordRequest](a, c)))
}

func (a *API) createAccessKey(c *call, be *Backends) error {
	return c.created(be.Admin.CreateAccessKey(c.req.Context(), c.by(), c.name, optionalInput[admin.AccessKeyRequest](a, c, errUserBody)))
}

func (a *API) listAccessKeys(c *call, be *Backends) error {
	return c.ok(be.Admin.ListAccessKeys(c.by(), c.name))
}

func (a *API) deleteAccessKey(c *call, be *Backends) error {
	return c.done(be.Admin.DeleteAccessKey(c.req.Context(), c.by(), c.name, c.child))
}
