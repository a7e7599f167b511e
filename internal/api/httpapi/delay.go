package httpapi

import (
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
	"github.com/narad-mq/narad/internal/service/request"
)

// delayParams are the query parameters that schedule a message.
var delayParams = [...]string{"delay", "deliver_at"}

// delayQuery reads the delay from the query of a produce.
func delayQuery(query string) (d model.Delay, err error) {
	var q [len(delayParams)]param
	if err := onceEach(query, delayParams[:], q[:]); err != nil {
		return d, err
	}
	if d.For = q[0].set; d.For {
		wait, err := model.ParseDuration(q[0].value)
		if err != nil || wait < 0 {
			return d, request.Invalid(fmt.Sprintf("delay %.40q: want a duration with a unit, such as 30s, 5m, 48h or 7d", q[0].value))
		}
		d.MS = wait.Milliseconds() + int64(min(wait%time.Millisecond, 1))
	}
	if d.Until = q[1].set; d.Until {
		at, err := model.ParseTime(q[1].value)
		if err != nil {
			return d, request.Invalid("deliver_at " + err.Error())
		}
		d.MS = max(0, at.Add(time.Millisecond-1).UnixMilli())
	}
	return d, nil
}

// delayField reads the delay_ms or deliver_at_ms of a batch element into d.
func delayField(s *rawjson.Scanner, name string, d *model.Delay) error {
	ms, set, err := s.OptionalInt(name)
	if !set {
		return err
	}
	if d.MS = ms; name == "delay_ms" {
		d.For = true
		return nil
	}
	d.Until = true
	if ms != 0 && ms < unixMillisMin { // seconds would be taken for 1970, and the message delivered at once
		return request.Invalid(fmt.Sprintf("deliver_at_ms %d: want a Unix time in milliseconds", ms))
	}
	return nil
}

// unixMillisMin is in 1973, and larger than any Unix time in seconds that a client can mean.
const unixMillisMin = 1e11
