package httpapi

import (
	"net/url"
	"strconv"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/request"
)

// param is one documented query parameter as it was sent.
type param struct {
	value string // decoded
	set   bool
	twice bool
}

// queryParams collects the parameters of names from a raw query into out, which
// is parallel to names; the first value of each is kept. Unknown parameters are
// left to checkParams; a documented one that does not decode is rejected.
// Nothing is allocated unless a value needs decoding.
func queryParams(query string, names []string, out []param) error {
	for query != "" {
		var pair string
		pair, query, _ = strings.Cut(query, "&")
		rawName, rawValue, _ := strings.Cut(pair, "=")
		name, err := unescapeQuery(rawName)
		if err != nil {
			continue // no documented name needs escapes
		}
		for i, want := range names {
			if name != want {
				continue
			}
			if out[i].set {
				out[i].twice = true
				break
			}
			value, err := unescapeQuery(rawValue)
			if err != nil {
				return request.Invalid("query parameter " + want + " is not percent-encoded properly")
			}
			out[i] = param{value: value, set: true}
			break
		}
	}
	return nil
}

func unescapeQuery(s string) (string, error) {
	if strings.IndexByte(s, '%') < 0 && strings.IndexByte(s, '+') < 0 {
		return s, nil
	}
	return url.QueryUnescape(s)
}

// onceEach is queryParams for the routes where a documented parameter given
// twice is rejected (BODY-9).
func onceEach(query string, names []string, out []param) error {
	if query == "" {
		return nil
	}
	if err := queryParams(query, names, out); err != nil {
		return err
	}
	for i := range out {
		if out[i].twice {
			return request.Invalid("query parameter " + names[i] + " is given more than once")
		}
	}
	return nil
}

// partitionParam reads an optional partition index; any other value is out
// of range (P-3, TG-3).
func partitionParam(p param) (int, error) {
	if !p.set {
		return model.AnyPartition, nil
	}
	n, err := strconv.ParseInt(p.value, 10, 32)
	if err != nil || n < 0 {
		return 0, errPartitionRange
	}
	return int(n), nil
}

// boolParam reads an optional boolean: exactly true or false (BODY-8).
func boolParam(name string, p param) (bool, error) {
	switch {
	case !p.set || p.value == "false":
		return false, nil
	case p.value == "true":
		return true, nil
	}
	return false, request.Invalid(name + " must be true or false")
}

// intParam reads an optional integer within bounds.
func intParam(name string, p param, absent, least, most int) (int, error) {
	if !p.set {
		return absent, nil
	}
	n, err := strconv.Atoi(p.value)
	if err != nil || n < least || n > most {
		return 0, request.Invalid(name + " must be an integer from " + strconv.Itoa(least) + " to " + strconv.Itoa(most))
	}
	return n, nil
}
