package model

import (
	"errors"
	"strconv"
	"strings"
)

// Refusal is an API error: the response to a request that failed. It is the same on every node,
// and for a client and another node. Code that needs a text or fields of its own returns a
// *Refusal; all other errors go through the table below.
type Refusal struct {
	Status     int
	Code       string // names the cause for programs; "" = the response is plain text
	Text       string // for people
	RetryAfter string // header of the response to a client, in seconds; "" = none
	Plain      bool   // a client gets the text alone, a batch its code as well (BODY-4)
	Details    any    // further fields of the response: marshals to a JSON object that is not empty
	Relayed    string // the body that the Raft leader sent, which the client gets unchanged (BODY-5)
	Cause      error  // what a 5xx logs; nil = the text
}

func (r *Refusal) Error() string { return r.Text }

// Unwrap returns the cause, so that errors.Is still finds ErrOutcomeUnknown.
func (r *Refusal) Unwrap() error { return r.Cause }

// refusalRow is a row of the table from sentinel errors to refusals.
type refusalRow struct {
	is         error
	status     int
	code       string
	text       string // "" = the sentinel's
	advice     string // appended to the text; not needed to recognise the error
	own        bool   // use the error's own text, starting at the sentinel's
	nodes      bool   // only sent to other nodes; a client gets a later row, or a 500
	retryAfter string
	plain      bool
}

// refusals is the table (docs/errors.md). The first row that matches an error decides.
//
// The results of a forwarded batch ack carry no code, so nodes, released ones included, recognise them by text (see
// Refused). Never reword an error that an ack, nack or extend can return.
var refusals = [...]refusalRow{
	{is: ErrForbidden, status: 403, code: "forbidden", own: true},
	{is: CredentialsRequired, status: 401, code: "authentication_required"},
	{is: CredentialsInvalid, status: 401, code: "invalid_credentials"},
	{is: SessionEnded, status: 401, code: "session_ended"},
	{is: ErrAuthThrottled, status: 429, code: "too_many_failed_attempts"},
	{is: ErrAuthBusy, status: 429, code: "authentication_busy", retryAfter: "1"},
	{is: ErrOffsetGone, status: 410, code: "offset_aged_out", own: true},
	{is: ErrStreamUnsettled, status: 503, code: "origin_unsettled", retryAfter: "1"},
	{is: ErrOutcomeUnknown, status: 503, code: "outcome_unknown", own: true},
	{is: ErrIncomplete, status: 503, code: "incomplete", own: true},
	{is: ErrNoLease, status: 410, code: "lease_gone"},
	{is: ErrTopicNotFound, status: 404, code: "topic_not_found"},
	{is: ErrUserNotFound, status: 404, code: "user_not_found"},
	{is: ErrUserExists, status: 409, code: "user_exists"},
	{is: ErrAccessKeyNotFound, status: 404, code: "access_key_not_found"},
	{is: ErrAccessKeyExists, status: 409, code: "access_key_exists"},
	{is: ErrRemoteNotFound, status: 404, code: "remote_not_found"},
	{is: ErrRemoteExists, status: 409, code: "remote_exists"},
	{is: ErrRemoteChanged, status: 409, code: "remote_changed"},
	{is: ErrRemoteInUse, status: 409, code: "remote_in_use", own: true},
	{is: ErrRemoteWrites, status: 429, code: "too_many_remote_writes", retryAfter: "60"},
	{is: ErrRedriveRunning, status: 409, code: "redrive_running"},
	{is: ErrRedriveNotFound, status: 404, code: "redrive_not_found", own: true},
	{is: ErrPrecondition, status: 412, code: "precondition_failed", own: true},
	{is: ErrDiskReserve, status: 503, code: "disk_reserve", retryAfter: "1", advice: "; 'narad topic purge TOPIC --acked-only' frees the space of acked messages"},
	{is: ErrNodeDraining, status: 503, code: "node_draining", retryAfter: "1"},
	{is: ErrBadHandle, status: 400, code: "invalid_receipt_handle"},
	{is: ErrTooLarge, status: 413, code: "message_too_large"},
	{is: ErrDelayedChild, status: 409, code: "delayed_child"},
	{is: ErrRemoteChild, status: 409, code: "remote_child", own: true},
	{is: ErrNotOwner, status: 421, code: "not_owner"},
	{is: ErrDamaged, status: 410, code: "record_unreadable", text: "record is unreadable"},
	{is: ErrNotLinked, status: 404, code: "not_linked"},
	{is: ErrTopicExists, status: 409, code: "topic_exists"},
	{is: ErrTopicChanged, status: 409, code: "topic_changed"},
	{is: ErrNameTaken, status: 409, code: "topic_name_taken", own: true},
	{is: ErrSchemaVersion, status: 409, code: "schema_version_conflict", own: true},
	{is: ErrMessageNotFound, status: 404, code: "message_not_found"},
	{is: ErrDelivered, status: 409, code: "already_delivered"},
	{is: ErrCancelled, status: 409, code: "cancelled"},
	{is: ErrKeyReused, status: 409, code: "idempotency_key_reused"},
	{is: ErrConflict, status: 409, code: "conflict", own: true},
	{is: ErrInvalid, status: 400, code: "invalid_argument", own: true},
	{is: ErrAllDraining, status: 503, code: "all_members_draining"},
	{is: ErrBehind, status: 503, code: "not_ready", retryAfter: "1"},
	{is: ErrUsersUnknown, status: 503, code: "not_ready", retryAfter: "1"},
	{is: ErrAuthUnavailable, status: 500, code: "authentication_unavailable"},
	{is: ErrAccessKeyUnreadable, status: 500, code: "authentication_unavailable", own: true},
	{is: ErrCommitUnknown, status: 500, code: "outcome_unknown"},
	{is: ErrOverloaded, status: 503, code: "overloaded", retryAfter: "1", own: true},
	{is: ErrSchemaBusy, status: 503, code: "schema_busy"},
	{is: ErrShuttingDown, status: 503, code: "shutting_down"},
	{is: ErrOwnerDown, status: 503, code: "owner_down", retryAfter: "1", plain: true},
	{is: ErrNotEnoughReplicas, status: 503, code: "not_enough_replicas", retryAfter: "1"},
	{is: ErrKeyBusy, status: 429, code: "too_many_idempotency_keys", retryAfter: "1"},
	{is: ErrKeyUnsettled, status: 503, code: "idempotency_key_unsettled", retryAfter: "1"},
	{is: ErrOwnerUnreachable, status: 502, code: "owner_unreachable", plain: true},
	{is: ErrAckNotDelivered, status: 503, code: "ack_not_delivered", retryAfter: "1", plain: true},
	{is: ErrAckUnanswered, status: 502, code: "ack_unanswered", plain: true},
	{is: ErrNotLeader, status: 421, code: "not_leader", text: "not the metastore leader", nodes: true},
	{is: ErrIncarnation, status: 412, code: "incarnation", nodes: true},
	{is: ErrDuplicate, status: 409, code: "repeated", nodes: true},
	{is: ErrHeldBack, status: 412, code: "old_release", own: true},
	{is: ErrPurgeDeferred, status: 503, code: "purge_deferred", nodes: true},
	{is: ErrTrailingData, status: 400, code: "trailing_data", nodes: true},
	{is: ErrOlderRelease, status: 409, code: "older_release", own: true, nodes: true},
	{is: ErrMemberRemoved, status: 409, code: "member_removed", nodes: true},
	{is: ErrMemberRuns, status: 409, code: "member_runs", nodes: true},
	{is: ErrVolumeReplaced, status: 409, code: "volume_replaced", nodes: true},
	{is: ErrOtherCluster, status: 409, code: "other_cluster", nodes: true},
	{is: ErrMemberNotFound, status: 404, code: "member_not_found", own: true},
	{is: ErrUnavailable, status: 503, code: "control_plane_unavailable"},
	{is: ErrFormatVersion, status: 500, code: "format_version", text: "the stored data was written by another release",
		advice: "; nothing is lost, and the log of the node that stores it names the file and what to do"},
}

// byStatus maps a status to a sentinel when neither the code nor the text is recognised.
var byStatus = map[int]error{
	400: ErrInvalid, 403: ErrForbidden, 404: ErrTopicNotFound, 409: ErrConflict, 410: ErrNoLease,
	412: ErrIncarnation, 413: ErrTooLarge, 421: ErrNotOwner, 503: ErrUnavailable,
}

// RefuseClient returns the response that a client gets for err, or false if err is an internal error.
func RefuseClient(err error) (Refusal, bool) { return refuse(err, false) }

// RefuseNode returns the response that another node gets for err.
func RefuseNode(err error) (Refusal, bool) { return refuse(err, true) }

func refuse(err error, node bool) (Refusal, bool) {
	for _, r := range refusals {
		if r.nodes && !node || !errors.Is(err, r.is) {
			continue
		}
		out := Refusal{Status: r.status, Code: r.code, Text: r.sentence() + r.advice, RetryAfter: r.retryAfter, Plain: r.plain}
		if r.own {
			out.Text = ownText(err, r.is)
		}
		if throttled, ok := errors.AsType[*AuthThrottledError](err); ok {
			out.RetryAfter = strconv.Itoa(throttled.RetryAfter)
		}
		return out, true
	}
	return Refusal{}, false
}

// sentence is the fixed part of the text.
func (r refusalRow) sentence() string {
	if r.text != "" {
		return r.text
	}
	return r.is.Error()
}

// ownText returns the text of err starting at the sentinel's text. Context that lower layers put in front is for
// logs only.
func ownText(err, sentinel error) string {
	var aged *AgedOutError
	var forbidden Forbidden
	text := err.Error()
	switch i := strings.Index(text, sentinel.Error()); {
	case sentinel == ErrForbidden && errors.As(err, &forbidden):
		return forbidden.Error()
	case sentinel == ErrOffsetGone && errors.As(err, &aged):
		return aged.Error()
	case i >= 0:
		text = text[i:]
	}
	if sentinel == ErrOutcomeUnknown {
		return ErrUnavailable.Error() + ": " + text
	}
	return text
}

// Refused returns the sentinel for another node's error response, or nil. It matches by code, by text if there is no
// code, and otherwise by status.
func Refused(status int, code, text string) error {
	for _, r := range refusals {
		if r.status == status && (code == r.code || code == "" && strings.Contains(text, r.sentence())) {
			return r.is
		}
	}
	return byStatus[status]
}
