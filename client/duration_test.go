package client_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
)

func TestDurationsHaveTheAPIsFormInJSON(t *testing.T) {
	topic := client.Topic{Name: "t", Retention: client.Forever, VisibilityTimeout: time.Second, VisibilityTimeoutMS: 1000}
	for want, v := range map[string]any{
		`{"name":"t"}`: client.CreateTopic{Name: "t"},
		`{"name":"t","retention_ms":3600000,"fanout_delay_ms":60000}`: client.CreateTopic{Name: "t", Retention: time.Hour, FanoutDelay: time.Minute},
		`{}`:                 client.AlterTopic{},
		`{"retention_ms":0}`: client.AlterTopic{Retention: client.Forever},
		`"retention_ms":0,"visibility_timeout_ms":1000`: topic,
		`"schema_version":2`:                            client.TopicDetails{Topic: topic, SchemaVersion: 2},
		`"delay_ms":1000`:                               client.ChildStatus{Name: "c", Delay: time.Second, DelayMS: 1000},
		`"heartbeat_age_seconds":1.5`:                   client.Member{ID: "n1", HeartbeatAge: 1500 * time.Millisecond},
	} {
		b, err := json.Marshal(v)
		if err != nil || !strings.Contains(string(b), want) {
			t.Errorf("%T: %s, %v; want %s in it", v, b, err, want)
		}
		back := reflect.New(reflect.TypeOf(v))
		if err := json.Unmarshal(b, back.Interface()); err != nil || !reflect.DeepEqual(back.Elem().Interface(), v) {
			t.Errorf("%s is read as %+v, %v; want %+v", b, back.Elem(), err, v)
		}
	}
}

func TestADurationWithoutItsUnitIsRefused(t *testing.T) {
	for _, v := range []any{client.AlterTopic{Retention: 7}, client.AlterTopic{VisibilityTimeout: 30}, client.CreateTopic{FanoutDelay: 60000}} {
		if b, err := json.Marshal(v); err == nil || !strings.Contains(err.Error(), "with a unit") {
			t.Errorf("%+v is sent as %s, %v", v, b, err)
		}
	}
	for _, o := range []client.ConsumeOptions{{Wait: 20}, {Grace: 30}} {
		if err := dial(t).Consume(bg, "no-such-topic", nil, o); err == nil || !strings.Contains(err.Error(), "with a unit") {
			t.Errorf("%+v: %v", o, err)
		}
	}
}
