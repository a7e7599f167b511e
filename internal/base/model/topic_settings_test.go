package model

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// A setting that lacks one of its three parts would be accepted and then lost. One that older
// releases do not know must name its format, and must leave no trace in a topic that does not use it.
func TestEverySettingHasARowAndBothFields(t *testing.T) {
	const ofFormat2 = 6
	request := reflect.TypeFor[TopicSettings]()
	if len(topicSettings) != request.NumField() {
		t.Fatalf("%d rows for %d fields of TopicSettings", len(topicSettings), request.NumField())
	}
	for i, r := range topicSettings {
		stored, ok := reflect.TypeFor[Topic]().FieldByName(r.field)
		given := request.Field(i)
		if !ok || given.Name != r.field || given.Type != reflect.PointerTo(stored.Type) || given.Tag.Get("json") != r.name()+",omitempty" {
			t.Errorf("row %s: Topic has %v `%s`, TopicSettings has %s %v `%s`", r.field, stored.Type, stored.Tag, given.Name, given.Type, given.Tag)
		}
		if i >= ofFormat2 && (r.format < DataFormat3 || r.format > NewestDataFormat || !strings.HasSuffix(stored.Tag.Get("json"), ",omitempty")) {
			t.Errorf("row %s needs a format of 3 or more, and omitempty in Topic", r.field)
		}
	}
}

func TestSettingBounds(t *testing.T) {
	number := topicSetting{field: "MaxInFlight", min: 2, max: 3}
	off := topicSetting{field: "MaxInFlight", min: 2, max: 3, zero: "off"}
	length := topicSetting{field: "Children", max: 2}
	for _, c := range []struct {
		row   topicSetting
		value any
		want  string
	}{
		{number, 2, ""}, {number, 3, ""}, {off, 0, ""},
		{number, 0, "max_in_flight_per_partition 0, want 2 to 3"},
		{number, 4, "max_in_flight_per_partition 4, want 2 to 3"},
		{off, 1, "max_in_flight_per_partition 1, want 0 (off) or 2 to 3"},
		{length, "", ""}, {length, "ab", ""}, {length, []int64{1, 2}, ""}, {length, map[int]int{1: 1, 2: 2}, ""},
		{length, "abc", "children has length 3, want at most 2"},
		{length, []int64{1, 2, 3}, "children has length 3, want at most 2"},
		{length, map[int]int{1: 1, 2: 2, 3: 3}, "children has length 3, want at most 2"},
		{topicSetting{}, true, ""},
	} {
		if err := c.row.checkBounds(reflect.ValueOf(c.value)); (err != nil || c.want != "") && fmt.Sprint(err) != c.want {
			t.Errorf("%v: %v, want %q", c.value, err, c.want)
		}
	}
}

func TestFixedSettingOfANewerFormat(t *testing.T) {
	defer func(rows []topicSetting) { topicSettings = rows }(topicSettings)
	topicSettings = []topicSetting{{field: "MaxInFlight", min: 2, max: 9, zero: "off", fixed: true, format: DataFormat3}}
	var topic Topic
	if topic.Format() != DataFormat2 || topic.CheckStored() != nil {
		t.Errorf("unset: format %d, %v", topic.Format(), topic.CheckStored())
	}
	if err := topic.Set(TopicSettings{MaxInFlight: new(5)}); err != nil || topic.Format() != DataFormat3 {
		t.Errorf("at create: %v, format %d", err, topic.Format())
	}
	for value, want := range map[int]error{5: nil, 6: ErrInvalid, 0: ErrInvalid} {
		if _, err := topic.Altered(TopicSettings{MaxInFlight: &value}, nil); !errors.Is(err, want) {
			t.Errorf("alter to %d: %v, want %v", value, err, want)
		}
	}
	if got := (TopicSettings{MaxInFlight: new(0)}).Groups(); !slices.Equal(got, []string{"max_in_flight_per_partition"}) {
		t.Errorf("audit names %q", got)
	}
	if topic.MaxInFlight = 1; topic.CheckStored() == nil {
		t.Error("a stored value below the minimum passes")
	}
}

// A topic from an older release may have a retention below today's minimum.
func TestAlterChecksOnlyTheGivenSettings(t *testing.T) {
	topic := Topic{RetentionMS: 5}
	after, err := topic.Altered(TopicSettings{MaxInFlight: new(3)}, nil)
	if err != nil || after.CheckStored() != nil || after.MaxInFlight != 3 || after.RetentionMS != 5 || topic.MaxInFlight != 0 {
		t.Errorf("%+v became %+v, %v", topic, after, err)
	}
}
