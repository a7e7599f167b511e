package client_test

import (
	"errors"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestSessionFromSignInToSignOut(t *testing.T) {
	const password = "the root password"
	node := testutil.NewNode(t, t.TempDir())
	node.Env = []string{"NARAD_SECURITY_ENABLED=true", "NARAD_ADMIN_PASSWORD=" + password}
	node.Start()
	ctx := t.Context()

	session, err := dialTo(t, node.URL, client.WithBasicAuth("admin", password)).SignIn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	c := dialTo(t, node.URL, client.WithSessionToken(session.Token))
	me, err := c.WhoAmI(ctx)
	if err != nil || me.Username != "admin" || !me.Admin || !me.Root || !me.SecurityEnabled || me.ExpiresAtMS != session.ExpiresAtMS || me.Token != "" {
		t.Fatalf("WhoAmI: %+v, %v", me, err)
	}
	if err := c.SignOut(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := c.WhoAmI(ctx); !errors.Is(err, client.ErrUnauthenticated) {
		t.Errorf("WhoAmI after SignOut: %v", err)
	}
}
