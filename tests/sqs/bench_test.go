package sqs

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/api/sigv4"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

const (
	benchConnections = 32
	benchRequests    = 3000 // of each kind in a round
)

// benchPayload is a JSON document of 1 KiB.
var benchPayload = `{"id":12345,"kind":"order","text":"` + strings.Repeat("x", 987) + `"}`

// BenchmarkAgainstNative compares signed SQS calls over the JSON protocol with native calls, on one secured
// node. In a round, each API sends, receives and deletes the messages of its own queue, and the APIs take
// turns at going first. The ratios are the medians over the rounds of the SQS rate to the native rate.
//
// Both APIs are driven by the same code over the same connections. Requests are encoded and signed before
// the clock starts and responses are decoded after it stops, so the figures are the node's, not a client's.
func BenchmarkAgainstNative(b *testing.B) {
	node := testutil.NewNode(b, b.TempDir())
	node.Env = securedEnv()
	node.Start()
	for _, size := range []int{1, 10} {
		b.Run(fmt.Sprint("batch=", size), func(b *testing.B) {
			d := newBenchDriver(b, node.URL)
			apis := [2]benchAPI{benchNative{d, d.newQueue("native", size)}, benchSQS{d, d.newQueue("sqs", size)}}
			var took [2][][3]time.Duration // by API, round and step
			for _, api := range apis {
				d.round(api, size) // opens the partitions and fills the caches
			}
			for round := 0; b.Loop(); round++ {
				for _, i := range []int{round % 2, 1 - round%2} {
					took[i] = append(took[i], d.round(apis[i], size))
				}
			}
			b.ReportMetric(0, "ns/op")
			for step, name := range []string{"send", "receive", "delete"} {
				var ratios, rates []float64
				for round, sqs := range took[1] {
					ratios = append(ratios, took[0][round][step].Seconds()/sqs[step].Seconds())
					rates = append(rates, float64(benchRequests*size)/sqs[step].Seconds())
				}
				b.ReportMetric(benchMedian(ratios), name+"-sqs/native")
				b.ReportMetric(benchMedian(rates), name+"-sqs-msgs/s")
			}
		})
	}
}

func benchMedian(values []float64) float64 {
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

// benchAPI encodes requests, as they go over the wire.
type benchAPI interface {
	send(size int) []byte
	receive(size int) []byte
	delete(handles []string) []byte
}

type benchNative struct {
	d     *benchDriver
	topic string
}

func (n benchNative) send(size int) []byte {
	if size == 1 {
		return n.d.native("POST", "/v1/topics/"+n.topic+"/produce?committed=true", benchPayload)
	}
	messages := slices.Repeat([]obj{{"payload": json.RawMessage(benchPayload)}}, size)
	return n.d.native("POST", "/v1/topics/"+n.topic+"/produce/batch?committed=true", jsonText(obj{"messages": messages}))
}

func (n benchNative) receive(size int) []byte {
	if size == 1 {
		return n.d.native("GET", "/v1/topics/"+n.topic+"/consume", "")
	}
	return n.d.native("GET", "/v1/topics/"+n.topic+"/consume?max="+strconv.Itoa(size), "")
}

func (n benchNative) delete(handles []string) []byte {
	if len(handles) == 1 {
		return n.d.native("POST", "/v1/topics/"+n.topic+"/ack?receipt_handle="+handles[0], "")
	}
	return n.d.native("POST", "/v1/topics/"+n.topic+"/ack", jsonText(obj{"receipt_handles": handles}))
}

type benchSQS struct {
	d     *benchDriver
	queue string
}

func (s benchSQS) call(action string, in obj) []byte {
	in["QueueUrl"] = s.d.url + "/000000000000/" + s.queue
	return s.d.signed(action, in)
}

// batch encodes the single action for one value, and the batch action for several.
func (s benchSQS) batch(action, member string, values []string) []byte {
	if len(values) == 1 {
		return s.call(action, obj{member: values[0]})
	}
	var entries []obj
	for i, v := range values {
		entries = append(entries, obj{"Id": strconv.Itoa(i), member: v})
	}
	return s.call(action+"Batch", obj{"Entries": entries})
}

func (s benchSQS) send(size int) []byte {
	return s.batch("SendMessage", "MessageBody", slices.Repeat([]string{benchPayload}, size))
}

func (s benchSQS) receive(size int) []byte {
	return s.call("ReceiveMessage", obj{"MaxNumberOfMessages": size})
}

func (s benchSQS) delete(handles []string) []byte {
	return s.batch("DeleteMessage", "ReceiptHandle", handles)
}

// benchDriver writes requests to open connections, one at a time on each.
type benchDriver struct {
	b     *testing.B
	url   string
	key   sigv4.Signer
	conns []*bufio.ReadWriter
}

func newBenchDriver(b *testing.B, url string) *benchDriver {
	d := &benchDriver{b: b, url: url}
	for range benchConnections {
		c, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = c.Close() })
		d.conns = append(d.conns, bufio.NewReadWriter(bufio.NewReaderSize(c, 32<<10), bufio.NewWriter(c)))
	}
	var made []byte
	testutil.Eventually(b, patience, func() bool {
		var err error
		made, err = benchExchange(d.conns[0], d.native("POST", "/v1/users/admin/access-keys", "{}"))
		return err == nil
	}, "an access key for the root admin")
	key, err := objOfJSON(string(made))
	if err != nil {
		b.Fatal(err)
	}
	d.key = sigv4.Signer{KeyID: key.str("access_key_id"), Secret: key.str("secret_access_key")}
	b.Cleanup(func() { d.run([][]byte{d.native("DELETE", "/v1/users/admin/access-keys/"+d.key.KeyID, "")}) })
	return d
}

// newQueue uses CreateQueue for both APIs, so that their topics have the same settings.
func (d *benchDriver) newQueue(api string, size int) string {
	name := api + strconv.Itoa(size)
	d.run([][]byte{d.signed("CreateQueue", obj{"QueueName": name, "Attributes": obj{"VisibilityTimeout": "600"}})})
	return name
}

func (d *benchDriver) native(method, path, body string) []byte {
	return d.encode(method, path, []byte(body), func(r *http.Request) {
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("X-Narad-Client", "benchmark")
		r.SetBasicAuth("admin", rootPassword)
	})
}

func (d *benchDriver) signed(action string, in obj) []byte {
	body, err := json.Marshal(in)
	if err != nil {
		d.b.Fatal(err)
	}
	return d.encode("POST", "/", body, func(r *http.Request) {
		r.Header.Set("Content-Type", "application/x-amz-json-1.0")
		r.Header.Set("X-Amz-Target", "AmazonSQS."+action)
		sigv4.Sign(r, body, d.key, time.Now())
	})
}

func (d *benchDriver) encode(method, path string, body []byte, addHeaders func(*http.Request)) []byte {
	r, err := http.NewRequest(method, d.url+path, bytes.NewReader(body))
	if err != nil {
		d.b.Fatal(err)
	}
	addHeaders(r)
	var wire bytes.Buffer
	if err := r.Write(&wire); err != nil {
		d.b.Fatal(err)
	}
	return wire.Bytes()
}

// round sends, receives and deletes benchRequests times size messages, and returns how long each step took.
func (d *benchDriver) round(api benchAPI, size int) (took [3]time.Duration) {
	_, took[0] = d.run(slices.Repeat([][]byte{api.send(size)}, benchRequests))

	var handles []string
	for missing := benchRequests * size; missing > 0; { // a receive may return fewer than it asks for
		bodies, t := d.run(slices.Repeat([][]byte{api.receive(size)}, (missing+size-1)/size))
		got := d.handlesIn(bodies)
		if len(got) == 0 {
			d.b.Fatalf("%d messages were sent and cannot be received", missing)
		}
		handles, missing, took[1] = append(handles, got...), missing-len(got), took[1]+t
	}

	var deletes [][]byte
	for chunk := range slices.Chunk(handles, size) {
		deletes = append(deletes, api.delete(chunk))
	}
	_, took[2] = d.run(deletes)
	return took
}

// handlesIn returns the receipt handles in the responses of either API.
func (d *benchDriver) handlesIn(bodies [][]byte) (handles []string) {
	type message struct {
		Native string `json:"receipt_handle"`
		SQS    string `json:"ReceiptHandle"`
	}
	for _, body := range bodies {
		var r struct {
			message
			Messages []message
		}
		if err := json.Unmarshal(body, &r); err != nil && len(body) > 0 {
			d.b.Fatal(err)
		}
		for _, m := range append(r.Messages, r.message) {
			if m != (message{}) {
				handles = append(handles, m.Native+m.SQS)
			}
		}
	}
	return handles
}

// run spreads requests over the connections. Every request, and every entry of a batch, must succeed.
func (d *benchDriver) run(requests [][]byte) (bodies [][]byte, took time.Duration) {
	bodies = make([][]byte, len(requests))
	errs := make([]error, len(requests))
	var next atomic.Int64
	var wg sync.WaitGroup
	began := time.Now()
	for _, c := range d.conns {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < len(requests); i = int(next.Add(1)) - 1 {
				bodies[i], errs[i] = benchExchange(c, requests[i])
			}
		})
	}
	wg.Wait()
	took = time.Since(began)
	for i, body := range bodies {
		if errs[i] != nil || bytes.Contains(body, []byte(`"SenderFault"`)) || bytes.Contains(body, []byte(`"error"`)) {
			d.b.Fatalf("%v: %.500s", errs[i], body)
		}
	}
	return bodies, took
}

func benchExchange(c *bufio.ReadWriter, request []byte) ([]byte, error) {
	_, _ = c.Write(request) // Flush repeats the error
	if err := c.Flush(); err != nil {
		return nil, err
	}
	resp, err := http.ReadResponse(c.Reader, nil)
	if err != nil {
		return nil, err
	}
	var body []byte
	if resp.ContentLength < 0 {
		body, err = io.ReadAll(resp.Body)
	} else {
		body = make([]byte, resp.ContentLength)
		_, err = io.ReadFull(resp.Body, body)
	}
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("status %d", resp.StatusCode)
	}
	return body, err
}
