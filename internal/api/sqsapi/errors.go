package sqsapi

import (
	"errors"
	"fmt"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/request"
)

// errorKind is a row of the table of errors.
type errorKind uint8

const (
	internalFailure errorKind = iota
	serviceUnavailable
	requestThrottled
	nonExistentQueue
	queueAlreadyExists
	invalidParameterValue
	missingParameter
	invalidAttributeName
	invalidAttributeValue
	invalidMessageContents
	invalidAction
	emptyBatchRequest
	tooManyEntriesInBatchRequest
	invalidBatchEntryID
	batchEntryIDsNotDistinct
	batchRequestTooLong
	unsupportedOperation
	receiptHandleIsInvalid
	resourceNotFound
	missingAuthenticationToken
	invalidClientTokenID
	signatureDoesNotMatch
	accessDenied
	incompleteSignature
	unknownOperation // a Query request without an action; its response has a form of its own
)

// codePrefix starts the codes of some errors, but not their JSON types.
const codePrefix = "AWS.SimpleQueueService."

// errorKinds is the table. Clients branch on its values, so they never change.
var errorKinds = [...]struct {
	status   int
	code     string
	jsonType string
}{
	internalFailure:              {500, "InternalFailure", "InternalFailure"},
	serviceUnavailable:           {503, "ServiceUnavailable", "ServiceUnavailable"},
	requestThrottled:             {403, "RequestThrottled", "RequestThrottled"},
	nonExistentQueue:             {400, codePrefix + "NonExistentQueue", "QueueDoesNotExist"},
	queueAlreadyExists:           {400, "QueueAlreadyExists", "QueueNameExists"},
	invalidParameterValue:        {400, "InvalidParameterValue", "InvalidParameterValueException"},
	missingParameter:             {400, "MissingParameter", "MissingRequiredParameterException"},
	invalidAttributeName:         {400, "InvalidAttributeName", "InvalidAttributeName"},
	invalidAttributeValue:        {400, "InvalidAttributeValue", "InvalidAttributeValue"},
	invalidMessageContents:       {400, "InvalidMessageContents", "InvalidMessageContents"},
	invalidAction:                {400, "InvalidAction", "InvalidAction"},
	emptyBatchRequest:            {400, codePrefix + "EmptyBatchRequest", "EmptyBatchRequest"},
	tooManyEntriesInBatchRequest: {400, codePrefix + "TooManyEntriesInBatchRequest", "TooManyEntriesInBatchRequest"},
	invalidBatchEntryID:          {400, codePrefix + "InvalidBatchEntryId", "InvalidBatchEntryId"},
	batchEntryIDsNotDistinct:     {400, codePrefix + "BatchEntryIdsNotDistinct", "BatchEntryIdsNotDistinct"},
	batchRequestTooLong:          {400, codePrefix + "BatchRequestTooLong", "BatchRequestTooLong"},
	unsupportedOperation:         {400, codePrefix + "UnsupportedOperation", "UnsupportedOperation"},
	receiptHandleIsInvalid:       {404, "ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid"},
	resourceNotFound:             {404, "ResourceNotFoundException", "ResourceNotFoundException"},
	missingAuthenticationToken:   {403, "MissingAuthenticationToken", "MissingAuthenticationTokenException"},
	invalidClientTokenID:         {403, "InvalidClientTokenId", "UnrecognizedClientException"},
	signatureDoesNotMatch:        {403, "SignatureDoesNotMatch", "InvalidSignatureException"},
	accessDenied:                 {403, "AccessDenied", "AccessDeniedException"},
	incompleteSignature:          {400, "IncompleteSignature", "IncompleteSignatureException"},
	unknownOperation:             {404, "UnknownOperationException", "UnknownOperationException"},
}

func (k errorKind) status() int { return errorKinds[k].status }

// code is the error's code in the Query protocol, in a failed batch entry and in x-amzn-query-error.
func (k errorKind) code() string { return errorKinds[k].code }

func (k errorKind) senderFault() bool { return k.status() < 500 }

// fault names who is to blame (SQS-85, SQS-86).
func (k errorKind) fault() string {
	if k.senderFault() {
		return "Sender"
	}
	return "Receiver"
}

// errorf returns an error of this kind. The message may quote a client's text: it is cut to a bounded
// length, and the encoders replace what their format cannot hold.
func (k errorKind) errorf(format string, args ...any) *apiError {
	return &apiError{kind: k, message: shorten(fmt.Sprintf(format, args...))}
}

// messageBytesMax bounds the message of an error, without the mark that says that it was cut.
const messageBytesMax = 2048

func shorten(message string) string {
	if len(message) <= messageBytesMax {
		return message
	}
	return strings.ToValidUTF8(message[:messageBytesMax], "") + "..."
}

// apiError is an error as an SQS client gets it.
type apiError struct {
	kind    errorKind
	message string
	refusal *model.Refusal // the service's error that it stands for, if any
}

func (e *apiError) Error() string { return e.kind.code() + ": " + e.message }

// The errors whose message does not depend on the request.
var (
	errNoSuchQueue = &apiError{kind: nonExistentQueue, message: "the specified queue does not exist; check its name, in which case counts"}
	errNoAction    = &apiError{kind: unknownOperation}
	errPanic       = &model.Refusal{Status: 500, Code: request.CodeInternal, Text: "internal server panic"}
)

func missingMember(name string) *apiError {
	return missingParameter.errorf("the request must contain the parameter %s", name)
}

// kindByCode has the errors of the services whose kind does not follow from their status.
var kindByCode = map[string]errorKind{
	"topic_not_found":        nonExistentQueue,
	"topic_exists":           queueAlreadyExists,
	"topic_name_taken":       queueAlreadyExists,
	"topic_changed":          serviceUnavailable, // a concurrent change; SDKs retry
	"delayed_child":          unsupportedOperation,
	"remote_child":           unsupportedOperation,
	"redrive_not_found":      resourceNotFound,
	"invalid_receipt_handle": receiptHandleIsInvalid,
}

// translate turns any error into the one that the client gets. The result may be shared.
func translate(err error) *apiError {
	if e, ok := errors.AsType[*apiError](err); ok {
		return e
	}
	r := request.Translate("the request", err)
	e := &apiError{kind: kindOf(r), message: shorten(r.Text), refusal: r}
	if e.kind == nonExistentQueue {
		e.message = errNoSuchQueue.message
	}
	return e
}

func kindOf(r *model.Refusal) errorKind {
	if kind, ok := kindByCode[r.Code]; ok {
		return kind
	}
	switch r.Status {
	case 401, 403:
		return accessDenied
	case 412: // such as a member of an older release that holds the data format back
		return unsupportedOperation
	case 429:
		return requestThrottled
	case 421, request.ErrClientGone.Status, 502, 503:
		return serviceUnavailable
	}
	if r.Status >= 500 {
		return internalFailure
	}
	return invalidParameterValue
}
