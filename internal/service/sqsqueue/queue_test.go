package sqsqueue

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// anyFIFO finds a FIFO queue under every name.
func anyFIFO(name string) *model.Topic { return &model.Topic{Name: name, Ordering: model.OrderingKey} }

func blankFIFO() Queue { return Of(anyFIFO("q.fifo")) }

func changed(q Queue, c Request) (Queue, error) {
	e, err := q.Edit(c, anyFIFO, time.Unix(1_700_000_000, 0))
	if err != nil {
		return q, err
	}
	return e.after(), nil
}

func codeOf(err error) string {
	if r, ok := errors.AsType[*model.Refusal](err); ok {
		return r.Code
	}
	return fmt.Sprint(err)
}

var everyAttribute = map[string]string{
	"VisibilityTimeout": "0", "DelaySeconds": "2", "MessageRetentionPeriod": "60", "ReceiveMessageWaitTimeSeconds": "4", "MaximumMessageSize": "2048",
	"RedrivePolicy": `{"deadLetterTargetArn":"arn:d.fifo","maxReceiveCount":5}`, "RedriveAllowPolicy": `{"redrivePermission":"denyAll"}`,
	"FifoQueue": "true", "ContentBasedDeduplication": "true", "DeduplicationScope": "messageGroup", "FifoThroughputLimit": "perMessageGroupId",
	"Policy": "{}", "SqsManagedSseEnabled": "false", "KmsMasterKeyId": "k", "KmsDataKeyReusePeriodSeconds": "61",
}

// The labels are stored data: a later release must read these.
func TestSQS121StoredFormOfAQueue(t *testing.T) {
	q, err := changed(blankFIFO(), Request{Attributes: everyAttribute, Tags: map[string]string{"team": "a"}})
	want := model.Labels{
		"sqs.ReceiveMessageWaitTimeSeconds": "4", "sqs.MaximumMessageSize": "2048", "sqs.deadLetterTargetArn": "arn:d.fifo",
		"sqs.RedriveAllowPolicy": `{"redrivePermission":"denyAll"}`, "sqs.ContentBasedDeduplication": "true", "sqs.DeduplicationScope": "messageGroup",
		"sqs.FifoThroughputLimit": "perMessageGroupId", "sqs.Policy": "{}", "sqs.SqsManagedSseEnabled": "false", "sqs.KmsMasterKeyId": "k",
		"sqs.KmsDataKeyReusePeriodSeconds": "61", "sqs.LastModifiedTimestamp": "1700000000", "tag.team": "a",
	}
	if err != nil || !maps.Equal(q.t.Labels, want) {
		t.Fatalf("%v, %v", q.t.Labels, err)
	}
	for name, value := range everyAttribute {
		if got, err := q.Attributes([]string{name}, "", nil); err != nil || got[name] != value { // counts no messages
			t.Errorf("%s is %v, %v", name, got, err)
		}
	}
	if n := testing.AllocsPerRun(10, func() {
		if q.MaxMessageSize() != 2048 || q.Wait() != 4*time.Second || !q.ContentBasedDeduplication() || !q.DeduplicatesByGroup() {
			t.Error("the getters differ from the attributes")
		}
	}); n != 0 {
		t.Errorf("%v allocations on the path of a send or receive", n)
	}
}

// padded returns a JSON object of n bytes that starts with the given members.
func padded(members string, n int) string {
	return "{" + members + strings.Repeat(" ", n-len(members)-2) + "}"
}

func TestSQS121TheLargestQueueFitsTheLabels(t *testing.T) {
	c := Request{Attributes: maps.Clone(everyAttribute), Tags: map[string]string{}}
	c.Attributes["Policy"] = padded("", valueBytesMax)
	c.Attributes["RedriveAllowPolicy"] = padded(`"redrivePermission":"denyAll"`, valueBytesMax)
	c.Attributes["KmsMasterKeyId"] = strings.Repeat("k", keyIDBytesMax)
	c.Attributes["RedrivePolicy"] = `{"maxReceiveCount":1,"deadLetterTargetArn":"` + strings.Repeat("😀", arnCharsMax-2) + `:d"}`
	for i := range rune(tagsMax) {
		c.Tags[strings.Repeat(string('😀'+i), tagKeyCharsMax)] = strings.Repeat("😀", tagValueCharsMax)
	}
	q, err := changed(blankFIFO(), c)
	if err := errors.Join(err, q.t.Labels.Check()); err != nil {
		t.Fatal(err)
	}
	for name, code := range map[string]string{"Policy": CodeAttributeValue, "RedriveAllowPolicy": CodeAttributeValue, "KmsMasterKeyId": CodeAttributeValue, "RedrivePolicy": CodeParameterValue} {
		longer := strings.Replace(c.Attributes[name], ":d", "x:d", 1) + " "
		if _, err := changed(q, Request{Attributes: map[string]string{name: longer}}); codeOf(err) != code {
			t.Errorf("a longer %s: %v", name, err)
		}
	}
}

func TestSQS46PermissionsStopAtTheSizeOfAPolicy(t *testing.T) {
	q, err := blankFIFO(), error(nil)
	for i := 0; err == nil && i < valueBytesMax; i++ {
		q, err = changed(q, Request{AddPermission: &Permission{fmt.Sprint(i), []string{"1"}, []string{"*"}, "arn"}})
	}
	if n := len(q.t.Labels[labelPolicy]); !errors.Is(err, errPolicyFull) || n > valueBytesMax || n < valueBytesMax-200 {
		t.Errorf("%v, with a policy of %d bytes", err, n)
	}
}

// A change that is accepted leaves a topic that can be stored, and that a repeated CreateQueue accepts.
func FuzzChange(f *testing.F) {
	for name, value := range everyAttribute {
		f.Add(name, value)
	}
	f.Add("Policy", `{"Statement":null,"Id":1,"a\"":[]}`)
	f.Add("Policy", `{"Statement":[1,{"Sid":"l"}]}`)
	f.Add("RedrivePolicy", `{"deadLetterTargetArn":"\ud800:..","maxReceiveCount":"1"}`)
	f.Fuzz(func(t *testing.T, name, value string) {
		values := map[string]string{name: value}
		q, err := changed(blankFIFO(), Request{Attributes: values})
		if err != nil {
			return
		}
		if err := errors.Join(q.t.CheckStored(), q.CheckSame(values)); err != nil {
			t.Fatal(err)
		}
		q, err = changed(q, Request{AddPermission: &Permission{"l", []string{"1"}, []string{"*"}, "arn"}})
		if policy := q.t.Labels[labelPolicy]; err == nil && !json.Valid([]byte(policy)) {
			t.Fatalf("the policy is %s", policy)
		}
	})
}
