package sqsapi

import (
	"net/http"
	"reflect"
	"strings"
)

// The header that names the action in the JSON protocol, and the start of its value (SQS-2).
const (
	targetHeader = "X-Amz-Target"
	targetPrefix = "AmazonSQS."
)

// action is a row of the dispatch table.
type action struct {
	name    string
	in, out *shape // out is nil if the action returns nothing
	// run takes an addressable input struct, and returns an output struct.
	run func(c *call, input reflect.Value) (reflect.Value, error)
}

// noResult is the output of an action that returns nothing.
type noResult struct{}

// actions is the dispatch table, by name. Only register writes to it, while the package is initialized.
var actions = map[string]*action{}

// register adds an action to the dispatch table. The action's file calls it:
//
//	var _ = register("SendMessage", sendMessage)
//
// In and Out are structs as shapeOf describes them. A nil output stands for an empty one.
func register[In, Out any](name string, run func(*call, *In) (*Out, error)) *action {
	actions[name] = newAction(name, run)
	return actions[name]
}

func newAction[In, Out any](name string, run func(*call, *In) (*Out, error)) *action {
	a := &action{name: name, in: shapeOf(name, reflect.TypeFor[In]())}
	if out := reflect.TypeFor[Out](); out != reflect.TypeFor[noResult]() {
		a.out = shapeOf(name, out)
	}
	a.run = func(c *call, input reflect.Value) (reflect.Value, error) {
		output, err := run(c, input.Addr().Interface().(*In))
		if err != nil {
			return reflect.Value{}, err
		}
		if output == nil {
			output = new(Out)
		}
		return reflect.ValueOf(output).Elem(), nil
	}
	return a
}

// actionName names the request in logs and metrics. It never is a client's text.
func (c *call) actionName() string {
	if c.action == nil {
		return "unknown"
	}
	return c.action.name
}

// checkForm rejects a request whose method and headers show that it names no action. Its signature
// is not checked, because the response reveals nothing.
func (c *call) checkForm() error {
	switch {
	case NamesNoAction(c.req):
		return errNoAction
	case !c.json:
		return nil
	case c.req.Method != http.MethodPost:
		return invalidAction.errorf("a request with X-Amz-Target must be a POST")
	}
	if name, ok := strings.CutPrefix(c.req.Header.Get(targetHeader), targetPrefix); ok {
		c.action = actions[name] // known early, so that the metrics say which action was refused
	}
	return nil
}

// NamesNoAction reports whether a request is no call of an action, whatever its body: a browser's
// GET /, for example. No SQS client misses such a request if another front end takes it.
func NamesNoAction(r *http.Request) bool {
	if r.Header[targetHeader] != nil || r.Method == http.MethodPost {
		return false
	}
	return r.Method != http.MethodGet || !hasAction(r.URL.RawQuery)
}

// decode finds the action and returns its input.
func (c *call) decode() (input reflect.Value, err error) {
	var params []param
	switch {
	case !c.json:
		if params, err = c.queryAction(); err != nil {
			return input, err
		}
	case c.action == nil:
		return input, invalidAction.errorf("X-Amz-Target %.80q is not %s followed by an action of SQS", c.req.Header.Get(targetHeader), targetPrefix)
	}
	in := c.action.in
	input = reflect.New(in.typ).Elem()
	if c.json {
		err = decodeJSON(c.body, in, input)
	} else {
		err = decodeQuery(params, in, input)
	}
	if err != nil {
		return input, err
	}
	return input, in.checkRequired(input)
}

// queryAction finds the action of a Query request, and returns its parameters (SQS-4).
func (c *call) queryAction() ([]param, error) {
	params, err := parseForm(nil, []byte(c.query))
	if err == nil && c.req.Method == http.MethodPost {
		params, err = parseForm(params, c.body)
	}
	if err != nil {
		return nil, err
	}
	name, _ := valueOf(params, "Action")
	if len(name) == 0 {
		return nil, errNoAction
	}
	if c.action = actions[string(name)]; c.action == nil {
		return nil, invalidAction.errorf("%.80q is not an action of SQS", name)
	}
	if c.path != "/" && (c.action.name == "CreateQueue" || c.action.name == "ListQueues") {
		return nil, invalidAction.errorf("%s is not an action on a queue: send it to the path /", c.action.name)
	}
	return params, nil
}
