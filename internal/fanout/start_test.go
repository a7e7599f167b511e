package fanout

import (
	"testing"

	"github.com/narad-mq/narad/internal/disktest"
)

func TestFO16ALogThatBeginsAnewIsCopied(t *testing.T) {
	for name, meanwhile := range map[string]func(*rig){
		"its cursor waits at the attach point": func(r *rig) {
			r.caughtUp("p", "c")
			r.commit("p", 0, "a", "b", "c")
		},
		"it is past the attach point before its cursor begins": func(r *rig) {
			r.e.Close()
			r.e = nil
			r.commit("p", 0, "a")
			r.reopen()
			r.commit("p", 0, "b", "c")
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.topic("p", 1)
			r.topic("c", 1)
			r.commit("p", 0, "old", "older")
			r.attach("p", "c", 0)
			r.close()
			r.fs = disktest.NewSim(1)
			r.open()
			meanwhile(r)
			r.has("c", "a", "b", "c")
		})
	}
}
