package fanout

import (
	"errors"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

// After a crash or a misdirected write a cursor file may hold blocks of a log, and messages often
// have a "version" field. Taking that for a newer cursor would stop the child and the replica.
func TestFMT1OnlyACursorsOwnVersionCounts(t *testing.T) {
	for content, want := range map[string]error{
		"\xca\xfe\x00\x01" + `{"order":7,"version":3}`: model.ErrCorrupt,
		`der":7,"version":3}`:                          model.ErrCorrupt,
		`{"order":{"version":3}}`:                      model.ErrCorrupt,
		`{"version":"3"}`:                              model.ErrCorrupt,
		`{"version":2}`:                                model.ErrFormatVersion,
		`{"crc":"00000000", "version": 2}`:             model.ErrFormatVersion,
		`{"version":2,"more":"` + strings.Repeat("x", cursorFileMax) + `...`: model.ErrFormatVersion,
	} {
		if _, _, err := decodeRecord([]byte(content)); !errors.Is(err, want) {
			t.Errorf("%.40q: %v, want %v", content, err, want)
		}
	}
}
