package catalog

import (
	"sync"

	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/clock"
)

// Catalog reads this node's replica of the metadata: topics and members from memory, everything
// else from the database. All methods are safe for concurrent use.
type Catalog struct {
	*views // topics and members, in memory
	clock  clock.Clock

	dbMu sync.RWMutex // guards db against a swap; held by readers for their transaction
	db   *bbolt.DB
	progress
	halt
}
