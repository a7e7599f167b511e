package router

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/cluster/peer"
)

func TestSQS107APatientConsumeWaitsLongerForALeader(t *testing.T) {
	patient := batchOf(10)
	patient.Patient = true
	shortest := shortestLeaseToFill(&patient)
	for lease, took := range map[time.Duration]time.Duration{shortest: peer.PatientProbeBudget, shortest - time.Millisecond: 0} {
		inCluster(t, 2, func(t *testing.T, c *cluster) {
			c.createWithLease("t", lease, "n0", "n1")
			c.commit(0, "t", 0, "a")
			c.fault("n0>n1", swallows)
			if a := c.consume(t.Context(), 0, patient); len(a.got) != 1 || a.took != took {
				t.Errorf("leases of %v: %v, want one message after %v", lease, a, took)
			}
		})
	}
}
