package httpapi

import "testing"

func TestBODY1ABatchMayBeginWithAByteOrderMark(t *testing.T) {
	n := newNode(t, nil)
	n.create(t, "t")
	n.do(t, "POST", "/v1/topics/t/produce/batch", "\ufeff"+`{"messages":[{"payload":1}]}`).expect(t, 202, `{"accepted":1,"ids":["`)
}
