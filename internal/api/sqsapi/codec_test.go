package sqsapi

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"
)

// The codecs' tests use an action of their own, with a member of every shape.
type (
	codecValue struct {
		DataType    string
		StringValue *string
		BinaryValue []byte
	}
	codecMessage struct {
		MessageBody       text
		DelaySeconds      *int
		MessageAttributes map[string]codecValue
	}
	codecEntry struct {
		ID string `sqs:"Id"`
		codecMessage
	}
	codecInput struct {
		QueueURL string `sqs:"QueueUrl"`
		codecMessage
		Count          int64
		Flag           bool
		AttributeNames []string
		Actions        []string
		Attributes     map[string]string
		Tags           map[string]string `sqs:"tags"`
		Entries        []codecEntry
		Internal       string `sqs:"-"`
	}
	codecOutput struct {
		QueueURLs  []string `sqs:"queueUrls,always"`
		Successful []codecEntry
		Failed     []struct{ SenderFault bool }
		Tags       map[string]string
		Moved      *int64
		NextToken  string
	}
)

var codecAction = newAction("Try", func(*call, *codecInput) (*codecOutput, error) { return nil, nil })

func fromJSON(body string) (in codecInput, err error) {
	err = decodeJSON([]byte(body), codecAction.in, reflect.ValueOf(&in).Elem())
	return in, err
}

func fromQuery(form string) (in codecInput, err error) {
	params, err := parseForm(nil, []byte(form))
	if err == nil {
		err = decodeQuery(params, codecAction.in, reflect.ValueOf(&in).Elem())
	}
	return in, err
}

func withBody(body string) codecInput {
	return codecInput{codecMessage: codecMessage{MessageBody: append(text{}, body...)}}
}

// decodeVectors are requests that both protocols can express. "-" stands for none.
var decodeVectors = []struct {
	name, json, query string
	want              codecInput
}{
	{"nothing", ``, ``, codecInput{}},
	{"unknown and null members", `{"Timestamp":{"a":[1,"\u0000"]},"queueurl":"x","Internal":"x","MessageBody":null,"Entries":null}`,
		`Timestamp=1&queueurl=x&Internal=x&&AttributeNames.1=x&AttributeName.x=y&AttributeName.1.Name=y&Attribute.1.Other=z&TryRequestEntry.1.Other=z`, codecInput{}},
	{"scalars", ` {"Queue\u0055rl":"http:\/\/h/q", "Count":-7,"Flag":true,"DelaySeconds":0} `, `Queue%55rl=http%3a%2F%2Fh/q&Count=-7&Flag=True&DelaySeconds=0`,
		codecInput{QueueURL: "http://h/q", Count: -7, Flag: true, codecMessage: codecMessage{DelaySeconds: new(0)}}},
	{"the last of two counts", `{"Count":1,"Count":2}`, `Count=1&Count=2`, codecInput{Count: 2}},
	{"an empty text is present", `{"MessageBody":""}`, `MessageBody`, withBody("")},
	{"escapes", `{"MessageBody":"a \"\\\b\f\n\r\t\u00e9\ud83d\uDE00+;=\ufffd"}`, `MessageBody=a+%22%5C%08%0C%0A%0D%09%C3%A9😀%2B;=%EF%BF%BD`, withBody("a \"\\\b\f\n\r\té😀+;=\ufffd")},
	{"bad UTF-8", "{\"MessageBody\":\"\xff\\n\xc3\"}", `MessageBody=%FF%0A%C3`, withBody("\xff\n\xc3")},
	{"lone surrogates", `{"MessageBody":"\ud800x\udc00\ud800\u0041\ud800"}`, `-`, withBody("\xed\xa0\x80x\xed\xb0\x80\xed\xa0\x80A\xed\xa0\x80")},
	{"a lone surrogate in a key", `{"tags":{"\udfff":"v","none":null}}`, `Tag.1.Key=%ED%BF%BF&Tag.1.Value=v`, codecInput{Tags: map[string]string{"\xed\xbf\xbf": "v"}}},
	{"empty lists and maps", `{"Entries":[],"Attributes":{}}`, `Entries=&Attributes=`, codecInput{Entries: []codecEntry{}, Attributes: map[string]string{}}},
	{"lists in any order", `{"AttributeNames":["a","b",null,"c"],"Actions":["*"]}`, `AttributeName.10=c&ActionName.1=*&AttributeName.2=b&AttributeName.1=a`,
		codecInput{AttributeNames: []string{"a", "b", "c"}, Actions: []string{"*"}}},
	{"elements without a number", `-`, `AttributeName=All&Attribute.Name=n&Attribute.Value=v`, codecInput{AttributeNames: []string{"All"}, Attributes: map[string]string{"n": "v"}}},
	{"maps", `{"Attributes":{"a":"1","b":""}}`, `Attribute.2.Name=b&Attribute.1.Value=1&Attribute.1.Name=a`, codecInput{Attributes: map[string]string{"a": "1", "b": ""}}},
	{"a batch",
		`{"Entries":[{"Id":"a","MessageBody":"x","MessageAttributes":{"k":{"DataType":"Binary","BinaryValue":"AP8=","StringListValues":[]}}},{"Id":"b","DelaySeconds":5}]}`,
		`TryRequestEntry.2.Id=b&TryRequestEntry.1.MessageAttribute.1.Value.BinaryValue=AP8%3D&TryRequestEntry.1.Id=a&TryRequestEntry.2.DelaySeconds=5&` +
			`TryRequestEntry.1.MessageBody=x&TryRequestEntry.1.MessageAttribute.1.Name=k&TryRequestEntry.1.MessageAttribute.1.Value.DataType=Binary`,
		codecInput{Entries: []codecEntry{
			{"a", codecMessage{MessageBody: text("x"), MessageAttributes: map[string]codecValue{"k": {DataType: "Binary", BinaryValue: []byte{0, 255}}}}},
			{"b", codecMessage{DelaySeconds: new(5)}},
		}}},
}

func TestDecodeGoldenRequests(t *testing.T) {
	for _, v := range decodeVectors {
		if got, err := fromJSON(v.json); v.json != "-" && (err != nil || !reflect.DeepEqual(got, v.want)) {
			t.Errorf("%s, JSON: %+v, %v; want %+v", v.name, got, err, v.want)
		}
		if got, err := fromQuery(v.query); v.query != "-" && (err != nil || !reflect.DeepEqual(got, v.want)) {
			t.Errorf("%s, Query: %+v, %v; want %+v", v.name, got, err, v.want)
		}
	}
}

var (
	malformedJSON = []string{
		` `, `{`, `[]`, `null`, `{}x`, `{"a":}`, `{"Count":nul}`, `{"MessageBody":"\u12"}`, `{"MessageBody":"\x"}`, "{\"MessageBody\":\"\n\"}", `{"MessageBody":5}`,
		`{"Count":"5"}`, `{"Count":1.5}`, `{"Count":9223372036854775808}`, `{"Flag":1}`, `{"Entries":{}}`, `{"Entries":[1]}`, `{"Attributes":[]}`, `{"Attributes":{"a":1}}`,
		`{"MessageAttributes":{"k":{"BinaryValue":"AP8"}}}`, `{"x":` + strings.Repeat("[", 20_000),
	}
	malformedQuery = []string{`a=%`, `a=%4`, `a=%4g`, `%zz=a`, `Count=`, `Count=1.5`, `Flag=1`, `TryRequestEntry.1.DelaySeconds=x`, `MessageAttribute.1.Value.BinaryValue=*`}
)

// kindOfError is the kind of a decoder's error, or -1 for none.
func kindOfError(_ codecInput, err error) int {
	if err == nil {
		return -1
	}
	return int(translate(err).kind)
}

func TestDecodeRejectsMalformedRequests(t *testing.T) {
	for _, body := range malformedJSON {
		if kind := kindOfError(fromJSON(body)); kind != int(invalidParameterValue) {
			t.Errorf("%.60s: kind %d", body, kind)
		}
	}
	for _, form := range malformedQuery {
		if kind := kindOfError(fromQuery(form)); kind != int(invalidParameterValue) {
			t.Errorf("%s: kind %d", form, kind)
		}
	}
}

func TestDecodeBounds(t *testing.T) {
	repeat := func(n int, format, separator string) string {
		parts := make([]string, n)
		for i := range parts {
			parts[i] = fmt.Sprintf(format, i+1)
		}
		return strings.Join(parts, separator)
	}
	for _, b := range []struct {
		most                  int
		kind                  errorKind
		before, format, after string // a Query form has nothing before
	}{
		{elementsMax, invalidParameterValue, `{"AttributeNames":[`, `"%d"`, `]}`},
		{elementsMax, invalidParameterValue, `{"tags":{`, `"%d":""`, `}}`},
		{elementsMax, tooManyEntriesInBatchRequest, `{"Entries":[`, `{"Id":"%d"}`, `]}`},
		{valuesMax - 1, invalidParameterValue, `{`, `"Count":%d`, `}`},
		{elementsMax, invalidParameterValue, ``, `AttributeName.%d=a`, ``},
		{elementsMax, invalidParameterValue, ``, `Tag.%d.Key=a`, ``},
		{elementsMax, tooManyEntriesInBatchRequest, ``, `TryRequestEntry.%d.Id=a`, ``},
		{valuesMax, invalidParameterValue, ``, `a=%d`, ``},
	} {
		decode, separator := fromJSON, ","
		if b.before == "" {
			decode, separator = fromQuery, "&"
		}
		for n, want := range map[int]int{b.most: -1, b.most + 1: int(b.kind)} {
			if kind := kindOfError(decode(b.before + repeat(n, b.format, separator) + b.after)); kind != want {
				t.Errorf("%d times %s: kind %d, want %d", n, b.format, kind, want)
			}
		}
	}
}

func TestRequiredMembers(t *testing.T) {
	type input struct {
		Name string            `sqs:",required"`
		Wait *int              `sqs:",required"`
		Tags map[string]string `sqs:",required"`
	}
	s := shapeOf("Try", reflect.TypeFor[input]())
	for missing, in := range map[string]input{
		"":     {"n", new(0), map[string]string{}},
		"Name": {"", new(0), map[string]string{}},
		"Wait": {"n", nil, map[string]string{}},
		"Tags": {"n", new(0), nil},
	} {
		if err := s.checkRequired(reflect.ValueOf(in)); (err == nil) != (missing == "") || err != nil && err.Error() != missingMember(missing).Error() {
			t.Errorf("without %q: %v", missing, err)
		}
	}
}

func TestEncodeGoldenResponses(t *testing.T) {
	const start, end = `<TryResponse xmlns="http://queue.amazonaws.com/doc/2012-11-05/">`, `<ResponseMetadata><RequestId>id</RequestId></ResponseMetadata></TryResponse>`
	full := codecOutput{
		QueueURLs: []string{"a", "b"},
		Successful: []codecEntry{{"1", codecMessage{MessageBody: text("<&>\"'\r\n\té😀"), MessageAttributes: map[string]codecValue{
			"s": {DataType: "String", StringValue: new("v")}, "b": {DataType: "Binary", BinaryValue: []byte{0, 255}},
		}}}},
		Failed: []struct{ SenderFault bool }{{}}, Tags: map[string]string{"k<": ""}, Moved: new(int64(0)), NextToken: "\x00\xff\uffff",
	}
	nothing := newAction("Try", func(*call, *codecInput) (*noResult, error) { return nil, nil })
	for _, v := range []struct {
		action    *action
		output    codecOutput
		json, xml string
	}{
		{nothing, codecOutput{}, `{}`, ``},
		{codecAction, codecOutput{Successful: []codecEntry{}, Tags: map[string]string{}}, `{"queueUrls":[]}`, `<TryResult/>`},
		{codecAction, full,
			`{"queueUrls":["a","b"],"Successful":[{"Id":"1","MessageBody":"\u003c\u0026\u003e\"'\r\n\té😀","MessageAttributes":{"b":{"DataType":"Binary","BinaryValue":"AP8="},` +
				`"s":{"DataType":"String","StringValue":"v"}}}],"Failed":[{"SenderFault":false}],"Tags":{"k\u003c":""},"Moved":0,"NextToken":"\u0000` + "\ufffd\uffff" + `"}`,
			"<TryResult><QueueUrl>a</QueueUrl><QueueUrl>b</QueueUrl><TryResultEntry><Id>1</Id><MessageBody>&lt;&amp;&gt;&quot;'&#xD;\n\té😀</MessageBody>" +
				"<MessageAttribute><Name>b</Name><Value><DataType>Binary</DataType><BinaryValue>AP8=</BinaryValue></Value></MessageAttribute>" +
				"<MessageAttribute><Name>s</Name><Value><DataType>String</DataType><StringValue>v</StringValue></Value></MessageAttribute></TryResultEntry>" +
				"<BatchResultErrorEntry><SenderFault>false</SenderFault></BatchResultErrorEntry><Tag><Key>k&lt;</Key><Value></Value></Tag><Moved>0</Moved>" +
				"<NextToken>\ufffd\ufffd\ufffd</NextToken></TryResult>"},
	} {
		if got := string(appendJSONResult(nil, v.action, reflect.ValueOf(v.output))); got != v.json {
			t.Errorf("\n got %s\nwant %s", got, v.json)
		}
		if got := string(appendXMLResult(nil, v.action, reflect.ValueOf(v.output), "id")); got != start+v.xml+end {
			t.Errorf("\n got %s\nwant %s", got, start+v.xml+end)
		}
	}
}

// FuzzDecodeJSON: only JSON is accepted, and text is what encoding/json makes of it, unless that had to repair it.
func FuzzDecodeJSON(f *testing.F) {
	for _, v := range decodeVectors {
		f.Add(v.json)
	}
	for _, body := range malformedJSON[:len(malformedJSON)-1] {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body string) {
		in, err := fromJSON(body)
		if err != nil {
			if e := translate(err); e.kind.status() != 400 {
				t.Fatal(e)
			}
			return
		}
		var members map[string]json.RawMessage
		if err := json.Unmarshal([]byte(body), &members); err != nil && body != "" {
			t.Fatalf("accepted, but %v", err)
		}
		var want *string
		if json.Unmarshal(members["MessageBody"], &want) != nil || want == nil {
			return
		}
		if got := string(in.MessageBody); got != *want && (utf8.ValidString(got) || !strings.Contains(*want, "\ufffd")) {
			t.Fatalf("MessageBody %q, want %q", got, *want)
		}
	})
}

// FuzzDecodeQuery: a form that net/url takes has the same values, and every fault is the sender's.
func FuzzDecodeQuery(f *testing.F) {
	for _, v := range decodeVectors {
		f.Add(v.query)
	}
	for _, form := range malformedQuery {
		f.Add(form)
	}
	f.Fuzz(func(t *testing.T, form string) {
		params, err := parseForm(nil, []byte(form))
		if want, wantErr := url.ParseQuery(strings.ReplaceAll(form, ";", "%3B")); (err == nil) != (wantErr == nil) && strings.Count(form, "&") < valuesMax {
			t.Fatalf("%v; net/url: %v", err, wantErr)
		} else if err == nil {
			for name, values := range want {
				if got, ok := valueOf(params, name); !ok || string(got) != values[len(values)-1] {
					t.Fatalf("%q is %q, want the last of %q", name, got, values)
				}
			}
		}
		if _, err := fromQuery(form); err != nil && translate(err).kind.status() != 400 {
			t.Fatal(err)
		}
	})
}

// FuzzEncodeText: any bytes make well-formed responses, and text that XML can hold comes back unchanged.
func FuzzEncodeText(f *testing.F) {
	for _, s := range []string{"", "a\r\n\t]]>&#xD;<!--", "\x00\x1f\x7f", "\u0085\u2028\ud7ff\ue000\ufffd\U0010ffff", "\ufffe\uffff", "\xed\xa0\x80\xf0\x9f"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		e := &apiError{kind: invalidParameterValue, message: s}
		var got struct {
			Message string `xml:"Error>Message"`
		}
		fits := utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool {
			return r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0xFFFE || r == 0xFFFF
		})
		if err := xml.Unmarshal(appendXMLError(nil, e, "id"), &got); err != nil || fits && got.Message != s {
			t.Fatalf("XML: %q, %v", got.Message, err)
		}
		if !bytes.Equal(appendXMLText(nil, s), appendXMLText(nil, []byte(s))) {
			t.Fatal("a string and its bytes differ")
		}
		body := appendJSONError(nil, e)
		if err := json.Unmarshal(body, &got); err != nil || !utf8.Valid(body) || utf8.ValidString(s) && got.Message != s {
			t.Fatalf("JSON: %q, %v", got.Message, err)
		}
	})
}
