// Package sqsapi serves the Amazon SQS API on the API port. It authenticates a request, decodes it,
// applies SQS's own validation, calls service/queue or service/admin, and encodes the result. Grants,
// audit, caps and forwarding stay in the services.
//
// An action is a function from an input struct to an output struct; see register. Both protocols,
// JSON and Query, are driven by the shapes of those structs (shape.go), so no action knows which of
// them its client speaks.
package sqsapi
