package httpapi

import (
	"net/http"
	"slices"
	"strings"
)

// messageForm is how a response writes a payload that is a JSON string.
type messageForm int

const (
	currentForm messageForm = iota // with "payload_encoding":"json"
	legacyForm                     // without it, so that it looks like text
)

// formFor chooses the form for a consume (CPT-4). The Go client of the first release rejects the
// current form, and that of the second needs it. Their requests are identical, so the operator
// has to name the old clients. Later clients send an Accept header, which neither of those does.
func (a *API) formFor(r *http.Request) messageForm {
	if len(a.legacyClients) == 0 || r.Header.Get("Accept") != "" {
		return currentForm
	}
	name := r.Header.Get(clientHeader)
	product, _, _ := strings.Cut(name, "/") // the CLI appends its version
	if slices.Contains(a.legacyClients, name) || slices.Contains(a.legacyClients, product) {
		return legacyForm
	}
	return currentForm
}
