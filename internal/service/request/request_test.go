package request

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

// TestAuditOutcome: AUD-2.
func TestAuditOutcome(t *testing.T) {
	for _, tc := range []struct {
		status int
		err    error
		want   string
	}{
		{200, nil, "ok"}, {400, nil, "ok"}, {403, errors.New("x"), "denied"}, {409, errors.New("x"), "rejected"},
		{500, errors.New("x"), "failed"}, {503, model.ErrUnavailable, "failed"}, {503, fmt.Errorf("x: %w", model.ErrOutcomeUnknown), "unknown"},
		{499, context.Canceled, "unknown"}, {503, context.DeadlineExceeded, "unknown"},
	} {
		if got, _ := auditOutcome(tc.status, tc.err); got != tc.want {
			t.Errorf("%d %v: %s, want %s", tc.status, tc.err, got, tc.want)
		}
	}
}
