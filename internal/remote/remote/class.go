package remote

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Class says why a request to a remote failed or was not sent. "" means no failure.
type Class string

// The classes; the table below says what each means.
const (
	OldRelease              Class = "old_release"
	Unreachable             Class = "unreachable"
	Stale                   Class = "stale"
	TargetDisagreement      Class = "target_disagreement"
	RemoteMissing           Class = "remote_missing"
	CredentialUnreadable    Class = "credential_unreadable"
	NodeInsecure            Class = "node_insecure"
	DestinationRefused      Class = "destination_refused"
	TLSFailed               Class = "tls_failed"
	RedirectRefused         Class = "redirect_refused"
	Edge                    Class = "edge"
	Throttled               Class = "throttled"
	Unavailable             Class = "unavailable"
	TargetSecurityOff       Class = "target_security_off"
	AuthFailed              Class = "auth_failed"
	AdminCredential         Class = "admin_credential"
	Forbidden               Class = "forbidden"
	TargetMissing           Class = "target_missing"
	NoBatchProduce          Class = "no_batch_produce"
	TargetIsSource          Class = "target_is_source"
	TargetIsStub            Class = "target_is_stub"
	TargetIsDelayChild      Class = "target_is_delay_child"
	TargetHasRemoteChildren Class = "target_has_remote_children"
	TargetReplaced          Class = "target_replaced"
	SchemaMismatch          Class = "schema_mismatch"
	RejectedRecord          Class = "rejected_record"
	RecordTooLarge          Class = "record_too_large"
	Encoding                Class = "encoding"
)

type classRow struct {
	class  Class
	status int
	advice string
}

// classes is ordered by what to fix first.
var classes = [...]classRow{
	{OldRelease, 412, "a member of this cluster runs a release without remotes; upgrade it"},
	{Unreachable, 412, "a member of this cluster did not respond; retry when it is back or marked dead"},
	{Stale, 412, "a member of this cluster does not have the remote's newest password yet; retry"},
	{TargetDisagreement, 412, "the members reach different topics; give the remote a URL that leads to one cluster"},
	{RemoteMissing, 412, "there is no remote of this name; add it"},
	{CredentialUnreadable, 412, "the remote's password cannot be decrypted; set NARAD_CLUSTER_SECRET_PREVIOUS to the secret it was encrypted with, or set the password again"},
	{NodeInsecure, 412, "a node may not use passwords of remotes; turn security.enabled on and security.allow_legacy_cluster_auth off"},
	{DestinationRefused, 409, "the remote's URL points to an address that this node may not connect to; see remotes.allowed_hosts, remotes.allowed_ports and remotes.allow_addresses"},
	{TLSFailed, 409, "TLS to the remote failed; check the name, dates and CA of its certificate"},
	{RedirectRefused, 502, "the remote responds with a redirect, which is never followed; set the URL to the redirect's target"},
	{Edge, 502, "the response is not from Narad; check the remote's URL and any proxies in between"},
	{Throttled, 429, "the remote is rate limiting requests; retry later"},
	{Unavailable, 503, "the remote is unreachable or temporarily unavailable; retry"},
	{TargetSecurityOff, 409, "the remote accepts requests without credentials; turn security.enabled on there"},
	{AuthFailed, 409, "the remote rejects the username or password; correct them"},
	{AdminCredential, 409, "the remote's user is an admin there; use one that may only produce to the topic"},
	{Forbidden, 409, "the remote's user may not produce to the topic; give it that grant there"},
	{TargetMissing, 409, "the remote has no such topic; create it there"},
	{NoBatchProduce, 409, "the remote's release has no batch produce; upgrade it"},
	{TargetIsSource, 409, "the target is the source topic itself; name another cluster or topic"},
	{TargetIsStub, 409, "the target is a remote child and stores nothing; name another topic"},
	{TargetIsDelayChild, 409, "the target is a delay child and accepts no produces; name another topic"},
	{TargetHasRemoteChildren, 409, "the target has a remote child of its own, which could make a loop; detach that first"},
	{TargetReplaced, 409, "the target was deleted and created again, or restored from a backup; resume with accept_target to send to the new one"},
	{SchemaMismatch, 409, "source and target have different schemas; make them the same"},
	{RejectedRecord, 409, "the remote or a proxy in front of it rejects a record; reconfigure them to accept it, or skip it. Check the target first: a target that times out, for example because a partition is down, causes the same error"},
	{RecordTooLarge, 409, "a record is too large for the remote or a proxy in front of it; raise the limit there, or skip it"},
	{Encoding, 409, "the remote does not accept compressed requests; set its compression to none"},
}

// rank is the index of a class in the table. A class from a later release counts as OldRelease.
func (c Class) rank() int {
	return max(0, slices.IndexFunc(classes[:], func(r classRow) bool { return r.class == c }))
}

// Status is the HTTP status of a request that fails for this reason.
func (c Class) Status() int { return classes[c.rank()].status }

// Advice tells an operator what is wrong and how to fix it.
func (c Class) Advice() string { return classes[c.rank()].advice }

// Failure is the error type of all requests to a remote.
type Failure struct {
	Class      Class
	Status     int           // of the response; 0 = there was none
	Index      int           // of the rejected message in a batch; -1 = none is named
	RetryAfter time.Duration // that the remote asks for; 0 = none
	ByProxy    bool          // the response is not from Narad, or there was none
}

// Cut reports whether a proxy may have ended the request because of its content: there was no response, or a 5xx
// that is not from Narad. A 503 means that the problem is elsewhere.
func (f *Failure) Cut() bool {
	return f.Class == Unavailable && (f.Status == 0 || f.Status >= 500 && f.Status != 503 && f.ByProxy)
}

func failure(c Class) *Failure { return &Failure{Class: c, Index: -1} }

func (f *Failure) Error() string {
	if f.Status != 0 {
		return fmt.Sprintf("%s (status %d): %s", f.Class, f.Status, f.Class.Advice())
	}
	return fmt.Sprintf("%s: %s", f.Class, f.Class.Advice())
}

// ClassOf is the class of a Failure; "" for nil, and Unavailable for any other error.
func ClassOf(err error) Class {
	if err == nil {
		return ""
	}
	if f, ok := errors.AsType[*Failure](err); ok {
		return f.Class
	}
	return Unavailable
}
