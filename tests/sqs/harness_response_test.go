package sqs

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// obj is a structure or a map of a request or a response. In a response, its values are string,
// float64, bool, obj and []any. Its getters return the zero value for a member that is absent.
type obj map[string]any

func (o obj) at(path []string) (value any, found bool) {
	value = o
	for _, name := range path {
		inner, _ := value.(obj)
		if value, found = inner[name]; !found {
			break
		}
	}
	return value, found
}

func memberAs[T any](o obj, path []string) T {
	value, _ := o.at(path)
	typed, _ := value.(T)
	return typed
}

func elementsAs[T any](o obj, path []string) (list []T) {
	for _, element := range memberAs[[]any](o, path) {
		list = append(list, element.(T))
	}
	return list
}

func (o obj) str(path ...string) string    { return memberAs[string](o, path) }
func (o obj) obj(path ...string) obj       { return memberAs[obj](o, path) }
func (o obj) list(path ...string) []obj    { return elementsAs[obj](o, path) }
func (o obj) strs(path ...string) []string { return elementsAs[string](o, path) }

func (o obj) has(path ...string) bool {
	_, found := o.at(path)
	return found
}

// num returns a number, or a string that holds one.
func (o obj) num(path ...string) int64 {
	if n, err := strconv.ParseInt(o.str(path...), 10, 64); err == nil {
		return n
	}
	return int64(memberAs[float64](o, path))
}

// response is a response of the SQS API or of the native one.
type response struct {
	c      *conn
	what   string // the action, or the native request
	status int
	header http.Header
	body   string

	isJSON        bool   // the SQS request was JSON
	result        obj    // of a success, in the shape that JSON has
	code, message string // of an error
	fault         string // Sender or Receiver
	jsonType      string
	malformed     error // why the body is not what the protocol says
}

func (r *response) fatalf(format string, args ...any) {
	r.c.Helper()
	r.c.Fatalf("%s: %s; got %d %.2000s", r.what, fmt.Sprintf(format, args...), r.status, r.body)
}

// is checks the status.
func (r *response) is(status int) *response {
	r.c.Helper()
	if r.status != status {
		r.fatalf("want status %d", status)
	}
	return r
}

// json decodes the body of a native response.
func (r *response) json() obj {
	r.c.Helper()
	o, err := objOfJSON(r.body)
	if err != nil {
		r.fatalf("%v", err)
	}
	return o
}

// ok checks that an action succeeded, and returns its result.
func (r *response) ok() obj {
	r.c.Helper()
	if r.is(http.StatusOK); r.malformed != nil {
		r.fatalf("%v", r.malformed)
	}
	return r.result
}

// errorForms has the status and JSON type of each error code. Codes that are not here have status 400
// and are their own type.
var errorForms = map[string]struct {
	status   int
	jsonType string
}{
	"~NonExistentQueue":          {400, "QueueDoesNotExist"},
	"QueueAlreadyExists":         {400, "QueueNameExists"},
	"InvalidParameterValue":      {400, "InvalidParameterValueException"},
	"MissingParameter":           {400, "MissingRequiredParameterException"},
	"IncompleteSignature":        {400, "IncompleteSignatureException"},
	"ReceiptHandleIsInvalid":     {404, ""},
	"ResourceNotFoundException":  {404, ""},
	"MissingAuthenticationToken": {403, "MissingAuthenticationTokenException"},
	"InvalidClientTokenId":       {403, "UnrecognizedClientException"},
	"SignatureDoesNotMatch":      {403, "InvalidSignatureException"},
	"AccessDenied":               {403, "AccessDeniedException"},
	"RequestThrottled":           {403, ""},
	"InternalFailure":            {500, ""},
	"ServiceUnavailable":         {503, ""},
}

// fails checks that an action failed with a code, and with the status, fault and JSON type that belong
// to it. "~" stands for "AWS.SimpleQueueService.".
func (r *response) fails(code string) *response {
	r.c.Helper()
	const prefix = "AWS.SimpleQueueService."
	code = strings.Replace(code, prefix, "~", 1)
	form := errorForms[code]
	status, fault := cmp.Or(form.status, 400), "Sender"
	if status >= 500 {
		fault = "Receiver"
	}
	switch jsonType := "com.amazonaws.sqs#" + cmp.Or(form.jsonType, strings.TrimPrefix(code, "~")); {
	case r.status != status || r.code != strings.Replace(code, "~", prefix, 1) || r.fault != fault:
		r.fatalf("want %d %s;%s, not %s;%s", status, code, fault, r.code, r.fault)
	case r.malformed != nil:
		r.fatalf("%v", r.malformed)
	case r.isJSON && r.jsonType != jsonType:
		r.fatalf("want the type %s", jsonType)
	case r.message == "":
		r.fatalf("want a message")
	}
	return r
}

// mentions checks that an error's message has all the texts.
func (r *response) mentions(texts ...string) *response {
	r.c.Helper()
	for _, text := range texts {
		if !strings.Contains(r.message, text) {
			r.fatalf("want a message with %q", text)
		}
	}
	return r
}

func (r *response) decode() {
	if !r.isJSON {
		r.decodeXML()
		return
	}
	r.result, r.malformed = objOfJSON(r.body)
	if r.status != http.StatusOK {
		r.code, r.fault, _ = strings.Cut(r.header.Get("x-amzn-query-error"), ";")
		r.jsonType, r.message, r.result = r.result.str("__type"), r.result.str("message"), nil
	}
}

func objOfJSON(text string) (obj, error) {
	var m map[string]any
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		return nil, err
	}
	return withObjs(m).(obj), nil
}

// withObjs turns the maps in a decoded JSON value into objs.
func withObjs(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name, member := range v {
			v[name] = withObjs(member)
		}
		return obj(v)
	case []any:
		for i := range v {
			v[i] = withObjs(v[i])
		}
	}
	return value
}

type xmlElement struct {
	XMLName  xml.Name
	Text     string       `xml:",chardata"`
	Children []xmlElement `xml:",any"`
}

func (e xmlElement) child(name string) xmlElement {
	if i := slices.IndexFunc(e.Children, func(c xmlElement) bool { return c.XMLName.Local == name }); i >= 0 {
		return e.Children[i]
	}
	return xmlElement{}
}

func (r *response) decodeXML() {
	var root xmlElement
	if r.malformed = xml.Unmarshal([]byte(r.body), &root); r.malformed != nil {
		return
	}
	want := "ErrorResponse"
	if r.status == http.StatusOK {
		want = r.what + "Response"
		r.result = root.child(r.what + "Result").structure(r.what)
		r.addRequiredLists()
	} else {
		e := root.child("Error")
		r.code, r.fault, r.message = e.child("Code").Text, e.child("Type").Text, e.child("Message").Text
	}
	if root.XMLName.Local != want {
		r.malformed = fmt.Errorf("want the element %s", want)
	}
}

// addRequiredLists adds the lists that JSON has even when they are empty (SQS-3). XML cannot show them.
func (r *response) addRequiredLists() {
	for _, name := range map[string][]string{
		"ListDeadLetterSourceQueues":   {"queueUrls"},
		"DeleteMessageBatch":           {"Successful", "Failed"},
		"ChangeMessageVisibilityBatch": {"Successful", "Failed"},
	}[r.what] {
		if !r.result.has(name) {
			r.result[name] = []any{}
		}
	}
}

// xmlLists has the JSON name of each list, by its parent element and the element that repeats (SQS-6).
func xmlLists(action string) map[string]string {
	batch := strings.TrimSuffix(action, "Batch")
	return map[string]string{
		"ListQueuesResult/QueueUrl":                                  "QueueUrls",
		"ListDeadLetterSourceQueuesResult/QueueUrl":                  "queueUrls",
		"ReceiveMessageResult/Message":                               "Messages",
		"ListMessageMoveTasksResult/ListMessageMoveTasksResultEntry": "Results",
		action + "Result/BatchResultErrorEntry":                      "Failed",
		batch + "BatchResult/" + batch + "BatchResultEntry":          "Successful",
	}
}

// structure converts an element to what JSON has in its place.
func (e xmlElement) structure(action string) obj {
	o, lists := obj{}, xmlLists(action)
	for _, child := range e.Children {
		name := child.XMLName.Local
		if list := lists[e.XMLName.Local+"/"+name]; list != "" {
			o[list] = append(memberAs[[]any](o, []string{list}), child.value(action))
		} else if names, isMap := queryMaps[name+"s"]; isMap {
			o[name+"s"] = objMerged(obj{child.child(names.key).Text: child.child("Value").value(action)}, o.obj(name+"s"))
		} else {
			o[name] = child.value(action)
		}
	}
	return o
}

func (e xmlElement) value(action string) any {
	if len(e.Children) > 0 {
		return e.structure(action)
	}
	switch e.XMLName.Local {
	case "SenderFault", "ApproximateNumberOfMessagesMoved", "ApproximateNumberOfMessagesToMove", "StartedTimestamp", "MaxNumberOfMessagesPerSecond":
		var boolOrNumber any
		if json.Unmarshal([]byte(e.Text), &boolOrNumber) == nil {
			return boolOrNumber
		}
	}
	return e.Text
}
