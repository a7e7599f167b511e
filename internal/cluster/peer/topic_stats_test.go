package peer

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

var (
	goldenStatsRequest = model.StatsRequest{Topic: "t", Since: model.StatsCursor{Process: 2, Version: 3}}
	goldenStatsReport  = model.StatsReport{NowMS: 1, Next: model.StatsCursor{Process: 2, Version: 3}, More: true, Topics: []model.TopicStats{{
		Topic: "t", ID: "i", BlockedBy: "b", Partial: true, Counts: model.Counts{Ready: 1, Leased: 2, Delayed: 3}, OldestReadyAt: 300,
		Before:  model.Counts{Ready: 4, Leased: 5, Delayed: 6},
		Samples: []model.Sample{{Beat: 7, Produced: 1, Delivered: 2, Acked: 3, Ready: 4, Leased: 5, Delayed: 6}, {Beat: 9}},
	}}}
)

func TestTopicStatsOnTheWire(t *testing.T) {
	const cursor = "0000000000000002" + "0000000000000003"
	request, report := encodeStatsRequest(goldenStatsRequest), encodeStatsReport(goldenStatsReport)
	if got := hex.EncodeToString(request); got != "0000000174"+cursor {
		t.Errorf("request %s", got)
	}
	want := "0000000000000001" + cursor + "01" + "00000001" + "0000000174" + "0000000169" + "0000000162" + "01" +
		"00000016" + "010203ac02040506" + "07010203040506" + "02000000000000"
	if got := hex.EncodeToString(report); got != want {
		t.Errorf("report %s, want %s", got, want)
	}
	if got, err := decodeStatsRequest(noderpc.NewDecoder(request)); err != nil || got != goldenStatsRequest {
		t.Errorf("%+v, %v", got, err)
	}
	if got, err := decodeStatsReport(noderpc.NewDecoder(report)); err != nil || !reflect.DeepEqual(got, goldenStatsReport) {
		t.Errorf("%+v, %v", got, err)
	}
	for n := range report {
		if _, err := decodeStatsReport(noderpc.NewDecoder(report[:n])); err == nil {
			t.Errorf("the first %d bytes were accepted", n)
		}
	}
}

func TestTopicStatsBounds(t *testing.T) {
	for past := range 2 {
		samples := make([]model.Sample, model.HistoryPoints+past)
		for i := range samples {
			samples[i].Beat = uint32(i)
		}
		for what, topics := range map[string][]model.TopicStats{
			"samples": {{Samples: samples}},
			"topics":  make([]model.TopicStats, model.StatsReportTopicsMax+past),
		} {
			if _, err := decodeStatsReport(noderpc.NewDecoder(encodeStatsReport(model.StatsReport{Topics: topics}))); (err != nil) != (past == 1) {
				t.Errorf("%s, %d past the bound: %v", what, past, err)
			}
		}
	}
}

func FuzzTopicStats(f *testing.F) {
	f.Add([]byte(encodeStatsRequest(goldenStatsRequest)))
	f.Add([]byte(encodeStatsReport(goldenStatsReport)))
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := decodeStatsRequest(noderpc.NewDecoder(b)); err == nil && string(encodeStatsRequest(r)) != string(b) {
			t.Errorf("%+v is encoded differently", r)
		}
		r, err := decodeStatsReport(noderpc.NewDecoder(b))
		if err != nil {
			return
		}
		if again, err := decodeStatsReport(noderpc.NewDecoder(encodeStatsReport(r))); err != nil || !reflect.DeepEqual(again, r) {
			t.Errorf("%+v came back as %+v, %v", r, again, err)
		}
	})
}
