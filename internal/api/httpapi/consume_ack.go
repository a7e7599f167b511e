package httpapi

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
)

// ackHeader has the outcome of each ack of a consume (C-30).
const ackHeader = "X-Narad-Ack"

// ackedHeader is its value after one successful ack; all responses share it.
var ackedHeader = []string{"204"}

// parseAcks appends an ack to dst for each handle in a consume's ack parameter.
func parseAcks(dst []model.Settlement, p param) ([]model.Settlement, error) {
	switch {
	case !p.set:
		return nil, nil
	case p.value == "":
		return nil, queue.ErrNoHandle
	case strings.Count(p.value, ",") >= model.ScanMessagesMax:
		return nil, queue.ErrTooManyHandles
	}
	for text := range strings.SplitSeq(p.value, ",") {
		handle, err := model.ParseHandle(text)
		if err == nil {
			dst = append(dst, model.Settlement{Handle: handle, Op: model.Ack})
			continue
		}
		if hasWord(valuesOff, strings.ToLower(p.value)) { // other queues' way to ask for manual acks (BODY-11)
			return nil, nil
		}
		r := *request.Translate("consume", model.ErrBadHandle)
		r.Text += fmt.Sprintf(": %.*q in ack, which takes the receipt_handle of each message to ack, with commas between them", model.HandleTextMax, text)
		return nil, &r
	}
	return dst, nil
}

// ackFirst applies the acks of a consume, and puts their statuses into whatever response follows. It returns
// how many have succeeded.
func (c *call) ackFirst(consumer *queue.Consumer, acks []model.Settlement) (acked int) {
	var one [1]error
	errs := consumer.Ack(c.req.Context(), one[:0], acks)
	if len(errs) == 1 && errs[0] == nil {
		c.resp.Header()[ackHeader] = ackedHeader
		return 1
	}
	list := make([]byte, 0, 4*len(errs))
	for _, err := range errs {
		status := 204
		if err == nil {
			acked++
		} else {
			r := request.Translate("ack", err)
			if status = r.Status; request.LogServerError(c.api.log, c.api.limiter, "ack", c.topic, r) {
				c.api.metrics.serverErrors.Inc()
			}
		}
		list = append(strconv.AppendInt(list, int64(status), 10), ',')
	}
	c.resp.Header().Set(ackHeader, string(list[:len(list)-1]))
	return acked
}
