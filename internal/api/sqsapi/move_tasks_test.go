package sqsapi

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

const goldenTaskHandle = "eyJ0YXNrSWQiOiIwMTAyMDAwMC0wMDAwLTAwMDAtMDAwMC0wMDAwMDAwMDAwZmYiLCJzb3VyY2VBcm4iOiJhcm46cSJ9"

func TestSQS79TaskHandles(t *testing.T) {
	id := model.ID{1, 2, 15: 0xff}
	if got := encodeTaskHandle(id, "arn:q"); got != goldenTaskHandle {
		t.Errorf("handle %s", got)
	}
	if got, arn, ok := decodeTaskHandle(goldenTaskHandle); !ok || got != id || arn != "arn:q" {
		t.Errorf("decoded %v, %q, %v", got, arn, ok)
	}
	longest := strings.Repeat("q", taskHandleBytesMax/4*3-len(`{"taskId":"","sourceArn":""}`)-model.MessageIDTextSize)
	for arn, want := range map[string]bool{longest: true, longest + "q": false, "": false} {
		if _, _, ok := decodeTaskHandle(encodeTaskHandle(id, arn)); ok != want {
			t.Errorf("an ARN of %d bytes: ok = %v", len(arn), ok)
		}
	}
	for _, text := range []string{
		``, `[]`, `null`, `{"sourceArn":"q"}`, `{"taskId":1,"sourceArn":"q"}`, `{"taskId":"010200000000000000000000000000ff","sourceArn":"q"}`,
		`{"taskId":"01020000-0000-0000-0000-0000000000ff00","sourceArn":"q"}`, `{"taskId":"01020000-0000-0000-0000-0000000000fg","sourceArn":"q"}`,
	} {
		if _, _, ok := decodeTaskHandle(base64.StdEncoding.EncodeToString([]byte(text))); ok {
			t.Errorf("%s is accepted", text)
		}
	}
}

func FuzzTaskHandle(f *testing.F) {
	f.Add(goldenTaskHandle)
	f.Add("bnVsbA==")
	f.Fuzz(func(t *testing.T, handle string) {
		id, arn, ok := decodeTaskHandle(handle)
		again := encodeTaskHandle(id, arn)
		if !ok || len(again) > taskHandleBytesMax {
			return
		}
		if id2, arn2, ok := decodeTaskHandle(again); !ok || id2 != id || arn2 != arn {
			t.Errorf("%q does not survive a round trip", handle)
		}
	})
}

func TestSQS80StatusOfARedrive(t *testing.T) {
	c := &call{api: &API{}}
	for _, ex := range []struct {
		status        model.RedriveStatus
		gone          bool
		want, wantWhy string
	}{
		{model.RedriveStatus{State: model.RedriveRunning, Failed: 1}, true, "RUNNING", ""},
		{model.RedriveStatus{State: model.RedriveCancelling}, false, "CANCELLING", ""},
		{model.RedriveStatus{State: model.RedriveCancelled, Failed: 1}, false, "CANCELLED", ""},
		{model.RedriveStatus{State: model.RedriveCompleted}, false, "COMPLETED", ""},
		{model.RedriveStatus{State: model.RedriveCompleted, Failed: 1, LastFailure: "schema"}, false, "FAILED", "schema"},
		{model.RedriveStatus{State: model.RedriveFailed, Error: "grant", LastFailure: "schema"}, false, "FAILED", "grant"},
		{model.RedriveStatus{State: model.RedriveFailed, Error: "deleted"}, true, "FAILED", "AWS.SimpleQueueService.NonExistentQueue"},
	} {
		got := c.describeMoveTask("q", &model.Redrive{RedriveStatus: ex.status, DestinationGone: ex.gone})
		if got.Status != ex.want || got.FailureReason != ex.wantWhy || (got.TaskHandle != "") != (ex.want == "RUNNING") {
			t.Errorf("%+v is shown as %+v", ex.status, got)
		}
	}
}
