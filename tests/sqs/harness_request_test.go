package sqs

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

type protocol string

const (
	protoJSON  protocol = "json"
	protoQuery protocol = "query"
)

// request is an SQS request before it is signed. A check may change any field.
type request struct {
	action              string // names the elements of a Query response
	method, path, query string // path and query as they are sent
	host                string
	header              http.Header
	body                []byte

	key             accessKey
	at              time.Time // the signature's date
	region, service string
	signed          []string // lower-case names of the signed headers; nil signs host and all of header
	expires         int      // if positive, the request is presigned for that many seconds
	unsigned        bool
	tamper          func(*http.Request) // changes the request after it is signed
}

var harnessClient = &http.Client{Timeout: patience, Transport: &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: 5 * time.Second}}

// metadataActions need the Raft leader. Calling one again is harmless.
var metadataActions = []string{
	"CreateQueue", "DeleteQueue", "SetQueueAttributes", "TagQueue", "UntagQueue", "AddPermission", "RemovePermission",
	"StartMessageMoveTask", "CancelMessageMoveTask",
}

// call calls an action. in has the members by their JSON names, for either protocol.
func (c *conn) call(action string, in obj, edits ...func(*request)) (r *response) {
	c.Helper()
	c.eventually("a Raft leader, or a slow commit", func() bool {
		req := c.request(action, in)
		for _, edit := range edits {
			edit(req)
		}
		r = c.do(req)
		if strings.Contains(r.message, model.ErrKeyUnsettled.Error()) { // a FIFO send to a slow disk; the retry stores nothing twice
			return false
		}
		return r.code != "ServiceUnavailable" || !slices.Contains(metadataActions, action) || !c.server.hadElection()
	})
	return r
}

// request encodes an action in the conn's protocol.
func (c *conn) request(action string, in obj) *request {
	r := &request{
		action: action, method: "POST", path: "/", host: strings.TrimPrefix(c.server.url, "http://"), header: http.Header{},
		key: c.key, at: time.Now(), region: "us-east-1", service: "sqs",
	}
	if c.protocol == protoJSON {
		r.header.Set("Content-Type", "application/x-amz-json-1.0")
		r.header.Set("X-Amz-Target", "AmazonSQS."+action)
		r.body = []byte(jsonText(in))
		return r
	}
	form := url.Values{"Action": {action}, "Version": {"2012-11-05"}}
	flattenMembers(form, action, "", reflect.ValueOf(in))
	r.header.Set("Content-Type", "application/x-www-form-urlencoded; charset=utf-8")
	r.body = []byte(form.Encode())
	return r
}

// do signs and sends a request.
func (c *conn) do(r *request) *response {
	c.Helper()
	resp, err := c.try(c.Context(), r)
	if err != nil {
		c.Fatal(err)
	}
	return resp
}

// try is do for other goroutines, and for requests that may get no response.
func (c *conn) try(ctx context.Context, r *request) (*response, error) {
	req, err := http.NewRequestWithContext(ctx, r.method, c.server.url+r.path, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	req.Host, req.Header, req.URL.RawQuery = r.host, r.header.Clone(), r.query
	if !r.unsigned {
		r.sign(req)
	}
	if r.tamper != nil {
		r.tamper(req)
	}
	resp, err := c.exchange(r.action, req)
	if err != nil {
		return nil, err
	}
	resp.isJSON = req.Header.Get("X-Amz-Target") != ""
	resp.decode()
	return resp, nil
}

func (c *conn) exchange(what string, req *http.Request) (*response, error) {
	resp, err := harnessClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return &response{c: c, what: what, status: resp.StatusCode, header: resp.Header, body: string(body)}, err
}

// sign adds a Signature Version 4 to req (SQS-10 to SQS-12).
func (r *request) sign(req *http.Request) {
	const algorithm = "AWS4-HMAC-SHA256"
	date := r.at.UTC().Format("20060102T150405Z")
	scope := []string{date[:8], r.region, r.service, "aws4_request"}
	credential := r.key.id + "/" + strings.Join(scope, "/")
	if r.expires == 0 {
		req.Header.Set("X-Amz-Date", date)
	}
	names, headers := r.canonicalHeaders(req)
	if r.expires != 0 {
		req.URL.RawQuery = strings.TrimPrefix(r.query+"&"+url.Values{
			"X-Amz-Algorithm": {algorithm}, "X-Amz-Credential": {credential}, "X-Amz-Date": {date},
			"X-Amz-Expires": {fmt.Sprint(r.expires)}, "X-Amz-SignedHeaders": {names},
		}.Encode(), "&")
	}
	path := strings.ReplaceAll(awsEscape(cmp.Or(r.path, "/")), "%2F", "/")
	canonical := fmt.Sprintf("%s\n%s\n%s\n%s\n%s\n%x", r.method, path, canonicalQuery(req.URL.Query()), headers, names, sha256.Sum256(r.body))
	toSign := fmt.Sprintf("%s\n%s\n%s\n%x", algorithm, date, strings.Join(scope, "/"), sha256.Sum256([]byte(canonical)))
	sum := []byte("AWS4" + r.key.secret)
	for _, part := range append(scope, toSign) {
		mac := hmac.New(sha256.New, sum)
		mac.Write([]byte(part))
		sum = mac.Sum(nil)
	}
	if r.expires != 0 {
		req.URL.RawQuery += fmt.Sprintf("&X-Amz-Signature=%x", sum)
		return
	}
	req.Header.Set("Authorization", fmt.Sprintf("%s Credential=%s, SignedHeaders=%s, Signature=%x", algorithm, credential, names, sum))
}

func (r *request) canonicalHeaders(req *http.Request) (names, lines string) {
	values := map[string][]string{"host": {r.host}}
	for name, list := range req.Header {
		values[strings.ToLower(name)] = list
	}
	signed := r.signed
	if signed == nil {
		signed = slices.Sorted(maps.Keys(values))
	}
	values["content-length"] = []string{fmt.Sprint(len(r.body))}
	for _, name := range signed {
		var trimmed []string
		for _, v := range values[name] {
			trimmed = append(trimmed, strings.Join(strings.Fields(v), " "))
		}
		lines += name + ":" + strings.Join(trimmed, ",") + "\n"
	}
	return strings.Join(signed, ";"), lines
}

func canonicalQuery(query url.Values) string {
	var pairs [][]string
	for name, values := range query {
		for _, v := range values {
			pairs = append(pairs, []string{awsEscape(name), awsEscape(v)})
		}
	}
	slices.SortFunc(pairs, slices.Compare)
	var parts []string
	for _, p := range pairs {
		parts = append(parts, p[0]+"="+p[1])
	}
	return strings.Join(parts, "&")
}

func awsEscape(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// jsonText encodes a value. Unlike encoding/json it keeps bytes that are not UTF-8, so that checks can
// send them. A json.RawMessage is written as it is.
func jsonText(value any) string {
	var parts []string
	switch v := reflect.ValueOf(value); {
	case v.Kind() == reflect.String:
		var b strings.Builder
		for _, c := range []byte(v.String()) {
			if c < ' ' || c == '"' || c == '\\' {
				fmt.Fprintf(&b, `\u%04x`, c)
			} else {
				b.WriteByte(c)
			}
		}
		return `"` + b.String() + `"`
	case v.Kind() == reflect.Map:
		for _, key := range sortedMapKeys(v) {
			parts = append(parts, jsonText(key.String())+":"+jsonText(v.MapIndex(key).Interface()))
		}
		return "{" + strings.Join(parts, ",") + "}"
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		for _, element := range v.Seq2() {
			parts = append(parts, jsonText(element.Interface()))
		}
		return "[" + strings.Join(parts, ",") + "]"
	}
	b, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return string(b)
}

func sortedMapKeys(m reflect.Value) []reflect.Value {
	return slices.SortedFunc(slices.Values(m.MapKeys()), func(a, b reflect.Value) int { return cmp.Compare(a.String(), b.String()) })
}

// queryMaps has, for each member that is a map, the Query names of its entries and of their keys (SQS-5).
var queryMaps = map[string]struct{ entry, key string }{
	"Attributes": {"Attribute", "Name"}, "Tags": {"Tag", "Key"}, "tags": {"Tag", "Key"},
	"MessageAttributes": {"MessageAttribute", "Name"}, "MessageSystemAttributes": {"MessageSystemAttribute", "Name"},
}

// flattenMembers adds the members of a structure to a Query form.
func flattenMembers(form url.Values, action, prefix string, structure reflect.Value) {
	for key, member := range structure.Seq2() {
		name, v := key.String(), reflect.ValueOf(member.Interface())
		names, isMap := queryMaps[name]
		isMap = isMap && v.Kind() == reflect.Map
		isList := v.Kind() == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8
		switch {
		case (isMap || isList) && v.Len() == 0:
			form.Set(prefix+name, "")
		case isMap:
			for i, k := range sortedMapKeys(v) {
				entry := fmt.Sprintf("%s%s.%d.", prefix, names.entry, i+1)
				form.Set(entry+names.key, k.String())
				flattenValue(form, action, entry+"Value", v.MapIndex(k).Interface())
			}
		case isList:
			element := cmp.Or(map[string]string{"Entries": action + "RequestEntry", "Actions": "ActionName"}[name], strings.TrimSuffix(name, "s"))
			for i := range v.Len() {
				flattenValue(form, action, fmt.Sprintf("%s%s.%d", prefix, element, i+1), v.Index(i).Interface())
			}
		default:
			flattenValue(form, action, prefix+name, member.Interface())
		}
	}
}

func flattenValue(form url.Values, action, name string, value any) {
	if b, ok := value.([]byte); ok {
		form.Set(name, base64.StdEncoding.EncodeToString(b))
	} else if v := reflect.ValueOf(value); v.Kind() == reflect.Map {
		flattenMembers(form, action, name+".", v)
	} else if value != nil {
		form.Set(name, fmt.Sprint(value))
	}
}
