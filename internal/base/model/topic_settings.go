package model

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// topicSetting is a row of topicSettings. A setting is an integer, a boolean, a string, a list or a
// map. The state machine runs the checks too, so they must depend on their arguments alone.
type topicSetting struct {
	field    string     // in Topic and in TopicSettings
	group    string     // names the setting in audit lines; "" = its JSON name
	format   DataFormat // that a value other than zero or empty needs; 0 = any
	fixed    bool       // an alter cannot change it
	min, max int64      // bound an integer; max also bounds the length of a string, list or map; max 0 = no bounds
	zero     string     // what the integer 0 means; "" = it selects the server's default

	check   func(t *Topic) error                             // further rules; the error becomes ErrInvalid
	related func(before, t *Topic, topics TopicLookup) error // rules that involve other topics; before is empty at create
	show    func(t *Topic)                                   // replaces the stored value with the one that responses show
}

// TopicLookup returns the topic of a name, or nil.
type TopicLookup func(name string) *Topic

// in returns the setting's field in a *Topic or a *TopicSettings.
func (r *topicSetting) in(v any) reflect.Value {
	return reflect.ValueOf(v).Elem().FieldByName(r.field)
}

// name returns the setting's name in the API.
func (r *topicSetting) name() string {
	f, _ := reflect.TypeFor[Topic]().FieldByName(r.field)
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name
}

// size returns an integer's value, a boolean as 0 or 1, and the length of anything else. A setting
// of size 0 is unset.
func size(v reflect.Value) int64 {
	switch {
	case v.IsZero():
		return 0
	case v.CanInt():
		return v.Int()
	case v.Kind() == reflect.Bool:
		return 1
	}
	return int64(v.Len())
}

func (r *topicSetting) checkBounds(v reflect.Value) error {
	switch n := size(v); {
	case r.max == 0, n >= r.min && n <= r.max, n == 0 && r.zero != "":
		return nil
	case !v.CanInt():
		return fmt.Errorf("%s has length %d, want at most %d", r.name(), n, r.max)
	case r.zero != "":
		return fmt.Errorf("%s %d, want 0 (%s) or %d to %d", r.name(), n, r.zero, r.min, r.max)
	default:
		return fmt.Errorf("%s %d, want %d to %d", r.name(), n, r.min, r.max)
	}
}

func (r *topicSetting) validate(t *Topic) error {
	err := r.checkBounds(r.in(t))
	if err == nil && r.check != nil {
		err = r.check(t)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return nil
}

// given returns the rows of the settings that s has a value for.
func (s *TopicSettings) given() []topicSetting {
	return slices.DeleteFunc(slices.Clone(topicSettings), func(r topicSetting) bool { return r.in(s).IsNil() })
}

// Groups names the given settings as audit lines do.
func (s TopicSettings) Groups() (names []string) {
	for _, r := range s.given() {
		names = append(names, cmp.Or(r.group, r.name()))
	}
	return slices.Compact(names)
}

// WithDefaults replaces each 0 that selects the server's default with the value in defaults.
func (s TopicSettings) WithDefaults(defaults Topic) TopicSettings {
	for _, r := range s.given() {
		if v := r.in(&s); v.Elem().CanInt() && v.Elem().IsZero() && r.zero == "" {
			v.Set(r.in(&defaults).Addr())
		}
	}
	return s
}

// Set stores the given settings in a new topic and checks their values.
func (t *Topic) Set(s TopicSettings) error {
	rows := s.given()
	for _, r := range rows {
		r.in(t).Set(r.in(&s).Elem())
	}
	for _, r := range rows {
		if err := r.validate(t); err != nil {
			return err
		}
	}
	if t.Copies() == 1 {
		t.Replicas, t.MinInSync = 0, 0 // an unreplicated topic stores neither
	}
	return nil
}

// Altered returns a copy of an existing topic with the given settings, or the first rule that they
// break. The other settings are not checked: an older release may have allowed their values.
func (t *Topic) Altered(s TopicSettings, topics TopicLookup) (Topic, error) {
	after := *t
	err := after.Set(s)
	for _, r := range s.given() {
		switch was, is := r.in(t), r.in(&after); {
		case err != nil:
		case r.fixed && (size(was) != 0 || size(is) != 0) && !reflect.DeepEqual(was.Interface(), is.Interface()):
			err = fmt.Errorf("%w: %s is fixed when the topic is created", ErrInvalid, r.name())
		case r.related != nil:
			err = r.related(t, &after, topics)
		}
	}
	return after, err
}

// CheckRelated checks the settings of a new topic against the other topics.
func (t *Topic) CheckRelated(topics TopicLookup) error {
	for _, r := range topicSettings {
		if r.related != nil && size(r.in(t)) != 0 {
			if err := r.related(&Topic{}, t, topics); err != nil {
				return err
			}
		}
	}
	return nil
}

// CheckStored checks the settings and labels of a topic from a backup. Settings that predate data format 3 may be
// below today's minimum.
func (t *Topic) CheckStored() error {
	for _, r := range topicSettings {
		if n := size(r.in(t)); n < 0 || r.max != 0 && n > r.max || n != 0 && r.format != 0 {
			if err := r.validate(t); err != nil {
				return err
			}
		}
	}
	return t.Labels.Check()
}

// Format returns the oldest data format that can hold the topic's settings.
func (t *Topic) Format() DataFormat {
	format := DataFormat2
	if len(t.Redrives) > 0 || len(t.Labels) > 0 {
		format = DataFormat3
	}
	for _, r := range topicSettings {
		if size(r.in(t)) != 0 {
			format = max(format, r.format)
		}
	}
	return format
}

// Shown returns the topic as responses show it.
func (t Topic) Shown() Topic {
	t.Role, t.Remote, t.Redrives, t.Labels = t.LinkRole(), t.Remote.Anonymous(), nil, nil
	for _, r := range topicSettings {
		if r.show != nil {
			r.show(&t)
		}
	}
	return t
}
