package httpapi

import (
	"fmt"
	"strconv"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
	"github.com/narad-mq/narad/internal/service/request"
)

// This file decodes what a consume, nack or extend chooses beyond the topic's settings.

// leaseMin is the shortest lease that a request can choose.
const leaseMin = time.Second

// durationParam reads a duration from least to model.LeaseMax.
func durationParam(name, value string, least time.Duration) (time.Duration, error) {
	d, err := time.ParseDuration(value)
	if err != nil || d < least || d > model.LeaseMax {
		return 0, request.Invalid(fmt.Sprintf("%s must be a duration from %s to 12h, with a unit, like 30s or 5m", name, least))
	}
	return d, nil
}

// leaseParam reads the length of a lease from either of its two names.
func leaseParam(lease, alias param) (length time.Duration, set bool, err error) {
	switch {
	case lease.set && alias.set:
		err = request.Invalid("lease and visibility_timeout are two names for one parameter; give one")
	case lease.set:
		length, err = durationParam("lease", lease.value, leaseMin)
	case alias.set:
		length, err = durationParam("visibility_timeout", alias.value, leaseMin)
	}
	return length, lease.set || alias.set, err
}

// settleQuery has the parameters of an ack, nack or extend, in the order of settleParams.
type settleQuery [len(settleParams)]param

var settleParams = [...]string{"receipt_handle", "extend", "lease", "visibility_timeout", "retry_after", "reason", "dead"}

// Indexes in settleParams.
const (
	paramHandle = iota
	paramExtend
	paramLease
	paramLeaseAlias
	paramRetryAfter
	paramReason
	paramDead
)

var (
	errNackOnly   = &apiError{Status: 400, Code: request.CodeInvalid, Text: "invalid argument: a delay, a reason and dead belong to a nack; use POST /v1/topics/{topic}/nack"}
	errExtendOnly = &apiError{Status: 400, Code: request.CodeInvalid, Text: "invalid argument: the length of a lease belongs to an extend; use POST /v1/topics/{topic}/extend"}
	errTwoTimes   = &apiError{Status: 400, Code: request.CodeInvalid, Text: "invalid argument: the request gives its duration more than once"}
)

// settlement returns what the query asks for on the route of op. The parameter extend can turn an
// ack into either of the other two.
func (p *settleQuery) settlement(op model.SettleOp) (s model.Settlement, err error) {
	if s.Op = op; op == model.Ack {
		if s, err = extendParam(p[paramExtend]); err != nil {
			return s, err
		}
	}
	if op != model.Nack { // that route accepts only a length of 0, which is what a nack does
		length, set, err := leaseParam(p[paramLease], p[paramLeaseAlias])
		if err == nil && set {
			err = setTime(&s, model.Extend, length)
		}
		if err != nil {
			return s, err
		}
	}
	if after := p[paramRetryAfter]; after.set {
		delay, err := durationParam("retry_after", after.value, 0)
		if err == nil && (delay > 0 || s.Op == model.Nack) {
			err = setTime(&s, model.Nack, delay)
		}
		if err != nil {
			return s, err
		}
	}
	if dead := p[paramDead]; dead.set {
		if s.Dead, err = strconv.ParseBool(dead.value); err != nil {
			return s, request.Invalid("dead must be true or false")
		}
	}
	if s.Op == model.Nack {
		s.Reason = p[paramReason].value
	} else if s.Dead {
		return s, errNackOnly
	}
	return s, nil
}

func extendParam(extend param) (model.Settlement, error) {
	switch {
	case !extend.set || extend.value == "false":
		return model.Settlement{Op: model.Ack}, nil
	case extend.value == "true" || extend.value == "1":
		return model.Settlement{Op: model.Extend}, nil
	case extend.value == "0":
		return model.Settlement{Op: model.Nack}, nil
	}
	length, err := durationParam("extend", extend.value, leaseMin)
	if err != nil {
		err = request.Invalid("extend must be true or 1 to extend, 0 to nack, or false; or the new length of the lease, from 1s to 12h")
	}
	return model.Settlement{Op: model.Extend, Timed: true, After: length}, err
}

// setTime gives s a duration that belongs to op.
func setTime(s *model.Settlement, op model.SettleOp, d time.Duration) error {
	switch {
	case s.Op != op && op == model.Nack:
		return errNackOnly
	case s.Op != op:
		return errExtendOnly
	case s.Timed:
		return errTwoTimes
	}
	s.Timed, s.After = true, d
	return nil
}

// decodeSettleField reads a field of a batch's body that applies to all of its handles.
func decodeSettleField(in *rawjson.Scanner, name string, s *model.Settlement) error {
	switch name {
	case "retry_after_ms":
		return decodeTime(in, name, s, model.Nack, 0)
	case "lease_ms":
		return decodeTime(in, name, s, model.Extend, leaseMin)
	case "reason":
		text, set, err := in.OptionalText(name)
		switch {
		case err != nil || !set || len(text) == 0:
			return err
		case s.Op != model.Nack:
			return errNackOnly
		case s.Reason != "":
			return request.Invalid("the request gives its reason more than once")
		}
		s.Reason = string(text)
		return nil
	case "dead":
		raw, err := in.Raw()
		switch text := string(raw); {
		case err != nil || text == "false" || text == "null":
			return err
		case text != "true":
			return request.Invalid("dead must be true or false")
		case s.Op != model.Nack:
			return errNackOnly
		}
		s.Dead = true
		return nil
	}
	return rawjson.UnknownField([]byte(name))
}

func decodeTime(in *rawjson.Scanner, name string, s *model.Settlement, op model.SettleOp, least time.Duration) error {
	ms, set, err := in.OptionalInt(name)
	if err != nil || !set {
		return err
	}
	if ms < least.Milliseconds() || ms > model.LeaseMax.Milliseconds() {
		return request.Invalid(fmt.Sprintf("%s must be from %d to %d", name, least.Milliseconds(), model.LeaseMax.Milliseconds()))
	}
	return setTime(s, op, time.Duration(ms)*time.Millisecond)
}

// ignoreReason adds reason to the parameters that had no effect (BODY-12).
func (c *call) ignoreReason() {
	names := "reason"
	if others := c.resp.Header().Get(ignoredHeader); others != "" {
		names += ", " + others
	}
	c.resp.Header().Set(ignoredHeader, names)
}
