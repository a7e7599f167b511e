package httpapi

import "testing"

func TestBODY11AHeaderInPlaceOfAProduceParameter(t *testing.T) {
	s := serveFake(t, &fake{}, nil)
	const produce = "/v1/topics/t/produce"
	for header, advice := range map[string]string{
		"Narad-Delay: 5m": `header \"Narad-Delay\" is not supported: use delay in the query`, "X-Narad-Delay-Ms: 5": "use delay in the query",
		"narad-ttl: 1m": "use ttl in the query", "Narad-Key: a": "use key in the query", "Narad-Run-At: 1": "deliver_at", "Narad-Priority: 9": "no priorities",
	} {
		s.do(t, "POST", produce, "x", header).expect(t, 400, advice)
	}
	s.do(t, "POST", produce+"/batch", `{"messages":[{"payload":1}]}`, "Narad-Delay: 5m").expect(t, 400, "delay_ms")
	for _, header := range []string{"Narad-Header-Delay: 5m", "Narad-Priority: 0", "Narad-Other: 1", "X-Delay: 5"} {
		s.do(t, "POST", produce, "x", header).expect(t, 202, "")
	}
}
