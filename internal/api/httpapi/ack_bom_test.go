package httpapi

import "testing"

func TestBODY1AListOfHandlesMayBeginWithAByteOrderMark(t *testing.T) {
	n := newNode(t, nil)
	n.create(t, "t")
	n.do(t, "POST", "/v1/topics/t/produce", "x").expect(t, 202, "")
	body := "\ufeff" + `{"receipt_handles":["` + n.take(t, "t", "").Handle + `"]}`
	n.do(t, "POST", "/v1/topics/t/ack", body).expect(t, 200, `{"status":204}`)
}
