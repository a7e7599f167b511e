package httpapi

import (
	"strconv"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
)

// refusal is an answer other than success: what the client reads. It is the only
// error handlers make themselves; everything else passes through the table in model/refusal.go.
type refusal struct {
	status     int
	code       string // stable machine name; "" = plain-text answer
	text       string
	retryAfter string // seconds; "" = no header
	plain      bool   // the answer is text, although there is a code
	cause      error  // what a 5xx logs; nil = the text says it
	from       *relay // an answer of another node that is passed on as it is; nil = made here
}

func (r *refusal) Error() string { return r.text }

// Unwrap is the cause, so that an outcome that is not known stays visible.
func (r *refusal) Unwrap() error { return r.cause }

// body is the JSON form of a refusal: {"error":...,"code":...}. It is valid JSON
// whatever the text quotes.
func (r *refusal) body() []byte {
	text := strings.ToValidUTF8(r.text, "\ufffd")
	dst := make([]byte, 0, len(text)+len(r.code)+32)
	dst = append(dst, `{"error":`...)
	dst = rawjson.AppendString(dst, text)
	dst = append(dst, `,"code":`...)
	dst = rawjson.AppendString(dst, r.code)
	return append(dst, '}', '\n')
}

// statusClientGone is recorded for a client that left; it never receives it.
const statusClientGone = 499

// The codes of refusals that more than one place makes. docs/errors.md lists all.
const (
	codeInvalid      = "invalid_argument"
	codeBodyTooLarge = "body_too_large"
	codeInternal     = "internal"
	codeNotReady     = "not_ready"
)

// The refusals that carry nothing of the request.
var (
	errNoRoute        = &refusal{status: 404, text: "404 page not found"}
	errMethod         = &refusal{status: 405, text: "Method Not Allowed"}
	errCrossSite      = &refusal{status: 415, code: "unsupported_media_type", text: "state-changing requests must send Content-Type: application/json or application/octet-stream, or an X-Narad-Client header"}
	errEncoding       = &refusal{status: 415, code: "unsupported_content_encoding", text: "unsupported Content-Encoding: want zstd, gzip or none"}
	errNotReady       = &refusal{status: 503, code: codeNotReady, text: "not ready"}
	errPanic          = &refusal{status: 500, code: codeInternal, text: "internal server panic"}
	errClientGone     = &refusal{status: statusClientGone, code: "client_closed_request", text: "client closed request"}
	errBodyTooLarge   = &refusal{status: 413, code: codeBodyTooLarge, text: "request body too large"}
	errUserBody       = &refusal{status: 400, code: codeBodyTooLarge, text: "request body too large"} // LIM-1
	errMessageTooBig  = &refusal{status: 413, code: "message_too_large", text: "message too large"}
	errBodyTimeout    = &refusal{status: 400, code: "body_unreadable", text: "the request body did not arrive in time"}
	errBodyUnreadable = &refusal{status: 400, code: "body_unreadable", text: "the request body could not be read"}
	errMessage        = &refusal{status: 400, code: "message_required", text: "message required"}
	errMessages       = &refusal{status: 400, code: "messages_required", text: "messages required"}
	errTooMany        = &refusal{status: 400, code: "too_many_messages", text: "too many messages: more than " + strconv.Itoa(model.BatchMessagesMax)}
	errPayloadBase64  = &refusal{status: 400, code: "invalid_base64", text: "payload is not a string of standard padded base64"}
	errKeyBase64      = &refusal{status: 400, code: "invalid_base64", text: "key is not standard padded base64"}
	errIdempotencyKey = &refusal{status: 400, code: "invalid_idempotency_key", text: "an idempotency key has 1 to 256 bytes, and a message has one at most"}
	errBatchQuery     = &refusal{status: 400, code: codeInvalid, text: "invalid argument: key and partition belong to each message of a batch, not to the query"}
	errBudget         = &refusal{status: 503, code: "batch_body_budget", text: "batch produce bodies in flight on this node are at their limit; retry", retryAfter: "1"}
	errPartitionRange = &refusal{status: 400, code: codeInvalid, text: "invalid argument: partition out of range"}
	errReplayPart     = &refusal{status: 400, code: codeInvalid, text: "partition required for replay-mode consume"}
	errBatchHeader    = &refusal{status: 400, code: "client_header_required", text: "batch consume requires an X-Narad-Client header"}
	errHandleRequired = &refusal{status: 400, code: "receipt_handle_required", text: "receipt_handle required"}
	errSchemaNull     = &refusal{status: 400, code: codeInvalid, text: "invalid argument: schema: the document must be a JSON object or true"}
	errTooManyHandles = &refusal{status: 400, code: "too_many_receipt_handles", text: "too many receipt_handles: more than " + strconv.Itoa(model.ScanMessagesMax)}
)

// invalid refuses an argument; text says what is wrong with it.
func invalid(text string) *refusal {
	return &refusal{status: 400, code: codeInvalid, text: "invalid argument: " + text}
}

// invalidJSON refuses a body; detail says where it stops being what it should.
func invalidJSON(detail string) *refusal {
	return &refusal{status: 400, code: "invalid_json", text: "invalid json: " + detail}
}
