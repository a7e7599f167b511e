package client

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"time"
)

// The API represents durations as numbers, and this package as time.Duration. This file converts between the
// two.

// Forever is the retention of a topic that never deletes messages by age.
const Forever time.Duration = math.MaxInt64

// millis is a duration that is encoded as a number of milliseconds.
type millis time.Duration

// IsZero supports the omitzero tag.
func (m *millis) IsZero() bool { return *m == 0 }

// MarshalJSON rejects less than a millisecond, which is usually a number without its unit. Rounded down it
// would mean "default" or "forever" to the API, and rounded up a lease that ends at once.
func (m millis) MarshalJSON() ([]byte, error) {
	ms := time.Duration(m).Milliseconds()
	if ms == 0 && m != 0 {
		return nil, fmt.Errorf("a duration of %v: want 1ms or more, with a unit as in 30 * time.Second", time.Duration(m))
	}
	return strconv.AppendInt(nil, ms, 10), nil
}

// UnmarshalJSON clamps a value that is too large for a duration.
func (m *millis) UnmarshalJSON(b []byte) error {
	var ms int64
	err := json.Unmarshal(b, &ms)
	*m = millis(fromMS(ms))
	return err
}

// retention is millis with 0 for Forever.
type retention time.Duration

// IsZero supports the omitzero tag.
func (r *retention) IsZero() bool { return *r == 0 }

// MarshalJSON implements json.Marshaler.
func (r retention) MarshalJSON() ([]byte, error) {
	if r == retention(Forever) {
		r = 0
	}
	return millis(r).MarshalJSON()
}

// UnmarshalJSON implements json.Unmarshaler.
func (r *retention) UnmarshalJSON(b []byte) error {
	err := (*millis)(r).UnmarshalJSON(b)
	if *r == 0 {
		*r = retention(Forever)
	}
	return err
}

// seconds is a duration that is encoded as a fractional number of seconds.
type seconds time.Duration

// MarshalJSON implements json.Marshaler.
func (s seconds) MarshalJSON() ([]byte, error) { return json.Marshal(time.Duration(s).Seconds()) }

// UnmarshalJSON implements json.Unmarshaler.
func (s *seconds) UnmarshalJSON(b []byte) error {
	var n float64
	err := json.Unmarshal(b, &n)
	*s = seconds(math.Round(n * float64(time.Second)))
	return err
}

// fieldsOnly hides the JSON methods of a type that is embedded next to it, because Go does not promote a name
// that two embedded types share. Each wire method below thus returns its type's plain fields, plus its
// durations under the API's names.
type fieldsOnly struct {
	MarshalJSON, UnmarshalJSON struct{} `json:"-"`
}

type childWire struct {
	*ChildStatus
	fieldsOnly
	Delay    *millis  `json:"delay_ms"`
	Behind   *seconds `json:"lag_seconds,omitempty"`
	Headroom *seconds `json:"retention_headroom_seconds,omitempty"`
}

func (c *ChildStatus) wire() *childWire {
	return &childWire{c, fieldsOnly{}, (*millis)(&c.Delay), (*seconds)(&c.Behind), (*seconds)(&c.Headroom)}
}

// MarshalJSON encodes the value as the HTTP API does.
func (c ChildStatus) MarshalJSON() ([]byte, error) {
	defaultMS(&c.Delay, c.DelayMS)
	w := c.wire()
	if c.Remote == nil {
		w.Behind = nil
	}
	if c.Remote == nil || c.Headroom == Forever {
		w.Headroom = nil
	}
	return json.Marshal(w)
}

// UnmarshalJSON decodes the JSON of the HTTP API.
func (c *ChildStatus) UnmarshalJSON(b []byte) error {
	c.Headroom = Forever // unless the response has the field
	err := json.Unmarshal(b, c.wire())
	c.DelayMS = c.Delay.Milliseconds()
	if c.Remote == nil {
		c.Headroom = 0
	}
	return err
}

func (l *RemoteLimits) wire() any {
	return &struct {
		*RemoteLimits
		fieldsOnly
		Request *millis `json:"request_timeout_ms,omitzero"`
		Idle    *millis `json:"idle_conn_timeout_ms,omitzero"`
		Age     *millis `json:"conn_max_age_ms,omitzero"`
		Check   *millis `json:"check_interval_ms,omitzero"`
	}{l, fieldsOnly{}, (*millis)(&l.RequestTimeout), (*millis)(&l.IdleConnTimeout), (*millis)(&l.ConnMaxAge), (*millis)(&l.CheckInterval)}
}

// MarshalJSON encodes the value as the HTTP API does.
func (l RemoteLimits) MarshalJSON() ([]byte, error) { return json.Marshal(l.wire()) }

// UnmarshalJSON decodes the JSON of the HTTP API.
func (l *RemoteLimits) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, l.wire()) }

func (m *Member) wire() any {
	return &struct {
		*Member
		fieldsOnly
		HeartbeatAge *seconds `json:"heartbeat_age_seconds"`
	}{m, fieldsOnly{}, (*seconds)(&m.HeartbeatAge)}
}

// MarshalJSON encodes the value as the HTTP API does.
func (m Member) MarshalJSON() ([]byte, error) { return json.Marshal(m.wire()) }

// UnmarshalJSON decodes the JSON of the HTTP API.
func (m *Member) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, m.wire()) }

func (d *Depth) wire() any {
	return &struct {
		*Depth
		fieldsOnly
		ReadyAge     *millis `json:"oldest_ready_age_ms"`
		UnsettledAge *millis `json:"oldest_unsettled_age_ms"`
	}{d, fieldsOnly{}, (*millis)(&d.OldestReadyAge), (*millis)(&d.OldestUnsettledAge)}
}

// MarshalJSON encodes the value as the HTTP API does.
func (d Depth) MarshalJSON() ([]byte, error) { return json.Marshal(d.wire()) }

// UnmarshalJSON decodes the JSON of the HTTP API.
func (d *Depth) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, d.wire()) }

// optionalMillis is a duration that may be absent, so that 0 is a value.
type optionalMillis struct{ at **time.Duration }

// IsZero supports the omitzero tag.
func (o optionalMillis) IsZero() bool { return *o.at == nil }

// MarshalJSON implements json.Marshaler.
func (o optionalMillis) MarshalJSON() ([]byte, error) { return millis(**o.at).MarshalJSON() }

// UnmarshalJSON implements json.Unmarshaler.
func (o optionalMillis) UnmarshalJSON(b []byte) error {
	m := (*millis)(nil)
	err := json.Unmarshal(b, &m)
	*o.at = (*time.Duration)(m)
	return err
}
