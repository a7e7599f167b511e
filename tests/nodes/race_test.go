//go:build race

package nodes

import "time"

// busyPause is five times that without the detector, which makes each commit ten times as dear.
const busyPause = 25 * time.Millisecond
