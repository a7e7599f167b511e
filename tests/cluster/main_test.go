package cluster

import (
	"flag"
	"os"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// sideBySide is how many clusters run at a time unless -parallel says otherwise: nodes wait
// for elections, leases and each other most of the time.
const sideBySide = "6"

func TestMain(m *testing.M) {
	if !testutil.LongRun() { // every test is left out
		os.Exit(m.Run())
	}
	if code, done := isolate(); done {
		os.Exit(code)
	}
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		if err := flag.Set("test.parallel", sideBySide); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}
