package httpapi

import (
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/request"
)

// apiError is an error with its status, code and text.
type apiError = model.Refusal

const codeBodyTooLarge = "body_too_large"

// The errors whose text does not depend on the request.
var (
	errNoRoute        = &apiError{Status: 404, Text: "404 page not found"}
	errMethod         = &apiError{Status: 405, Text: "Method Not Allowed"}
	errCrossSite      = &apiError{Status: 415, Code: "unsupported_media_type", Text: "state-changing requests must send Content-Type: application/json or application/octet-stream, or an X-Narad-Client header"}
	errEncoding       = &apiError{Status: 415, Code: "unsupported_content_encoding", Text: "unsupported Content-Encoding: want zstd, gzip or none"}
	errPanic          = &apiError{Status: 500, Code: request.CodeInternal, Text: "internal server panic"}
	errBodyTooLarge   = &apiError{Status: 413, Code: codeBodyTooLarge, Text: "request body too large"}
	errUserBody       = &apiError{Status: 400, Code: codeBodyTooLarge, Text: "request body too large"}                      // LIM-1
	errAttachBody     = &apiError{Status: 400, Code: request.CodeInvalid, Text: "invalid argument: request body too large"} // AC-2: 400, not 413
	errBodyTimeout    = &apiError{Status: 400, Code: "body_unreadable", Text: "the request body did not arrive in time"}
	errBodyUnreadable = &apiError{Status: 400, Code: "body_unreadable", Text: "the request body could not be read"}
	errPayloadBase64  = &apiError{Status: 400, Code: "invalid_base64", Text: "payload is not a string of standard padded base64"}
	errKeyBase64      = &apiError{Status: 400, Code: "invalid_base64", Text: "key is not standard padded base64"}
	errBatchQuery     = &apiError{Status: 400, Code: request.CodeInvalid, Text: "invalid argument: key and partition belong to each message of a batch, not to the query"}
	errPartitionRange = &apiError{Status: 400, Code: request.CodeInvalid, Text: "invalid argument: partition out of range"}
	errReplayPart     = &apiError{Status: 400, Code: request.CodeInvalid, Text: "partition required for replay-mode consume"}
	errBatchHeader    = &apiError{Status: 400, Code: "client_header_required", Text: "batch consume requires an X-Narad-Client header"}
	errBrowserHeader  = &apiError{Status: 400, Code: errBatchHeader.Code, Text: "a consume with ack or stream from a browser requires an X-Narad-Client header"}
)
