package admin

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// The password file's names in the data directory.
const (
	passwordFile = "admin-password"
	pendingFile  = "admin-password.pending"
)

// Pace of seeding (ROOT-4).
const (
	seedPoll      = 100 * time.Millisecond // while there are no users, on nodes that do not lead
	seedRetry     = 2 * time.Second        // after a failure
	seedTimeout   = 10 * time.Second       // of one attempt
	seedLogPeriod = time.Minute
)

// passwordFileMax bounds what is read back: a generated password and a newline.
const passwordFileMax = 128

// SeederStore is what a Seeder needs of the metastore; see UserStore.
type SeederStore interface {
	HasUsers() (bool, error)
	User(name string) (model.Account, bool, error)
	Writable() error
	Propose(ctx context.Context, c catalog.Command) error
}

// SeederOptions configures a Seeder.
type SeederOptions struct {
	Store    SeederStore
	Hash     func(ctx context.Context, password string) (string, error) // access.Authenticator.Hash
	FS       disk.FS
	DataDir  string // slash-separated; exists
	Node     string // this node's member id, for log lines
	Password string // NARAD_ADMIN_PASSWORD; "" = generate one
	Clock    clock.Clock
	Logger   *slog.Logger
}

// Seeder creates the root admin, if there is no user and this node is the Raft leader (ROOT-1 to ROOT-5).
//
// A generated password reaches its file in three steps, each durable before the next:
//
//  1. write    admin-password.pending
//  2. propose  the root admin with the hash of that password; rejected if any user exists
//  3. rename   to admin-password, or admin-password.<unix nanoseconds> if that is taken
//
// So root's password is always readable somewhere, and a file without the .pending suffix held root's
// password when it was created. After a crash between steps 1 and 2, the leader's barrier has decided
// any entry with the old password; if there are still no users, step 1 replaces the file. One process
// generates only one password, because an entry whose outcome is unknown may still be applied. After
// a crash between steps 2 and 3, the pending file matches root's hash and is renamed. If it does not
// match (another node's seed won, or the password was changed since), it is removed. No other file is
// ever removed or overwritten.
type Seeder struct {
	SeederOptions
	limiter   *telemetry.Limiter
	known     atomic.Bool // there are users
	generated string      // the password in the pending file, once that is durable; one attempt at a time
	seeded    bool        // by this Seeder; one attempt at a time
	failed    bool        // the last attempt; one attempt at a time

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// NewSeeder returns a Seeder that has not begun.
func NewSeeder(o SeederOptions) *Seeder {
	s := &Seeder{SeederOptions: o, limiter: telemetry.NewLimiter(o.Clock, seedLogPeriod)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Known reports whether this node's metadata has users, so that somebody can sign in.
func (s *Seeder) Known() bool { return s.known.Load() }

// Start makes one attempt, and then retries in the background until there are users or Close is
// called. Call it once.
func (s *Seeder) Start() {
	if !s.attempt() {
		s.wg.Go(s.run)
	}
}

func (s *Seeder) run() {
	for {
		pause := seedPoll
		if s.failed {
			pause = seedRetry
		}
		if !clock.Sleep(s.ctx, s.Clock, pause) || s.attempt() {
			return
		}
	}
}

// Close ends the attempts and waits for the one under way. It is idempotent.
func (s *Seeder) Close() error {
	s.cancel()
	s.wg.Wait()
	return nil
}

// attempt is one try; true once there are users and nothing is left to do.
func (s *Seeder) attempt() (done bool) {
	writable := s.Store.Writable() // asked before the read: a leader's metadata has every change
	exist, err := s.Store.HasUsers()
	if err == nil && !exist {
		if writable != nil {
			return false // the leader seeds
		}
		exist, err = s.seed()
	}
	if exist {
		s.known.Store(true)
	}
	s.failed = err != nil
	switch {
	case err != nil:
		s.report("not seeding the root admin yet", err)
		return false
	case !exist:
		return false
	}
	if err := s.finish(); err != nil {
		s.failed = true
		s.report("the root admin is seeded, but its password file is not in place yet", err)
		return false
	}
	return true
}

// report logs an error that every attempt may repeat, at a limited rate.
func (s *Seeder) report(msg string, err error) {
	if s.ctx.Err() == nil && s.limiter.Allow(msg) {
		s.Logger.Error(msg, slog.Any("err", err))
	}
}

// seed proposes the root admin; true once there is one, whichever node created it.
func (s *Seeder) seed() (bool, error) {
	ctx, cancel := context.WithTimeout(s.ctx, seedTimeout)
	defer cancel()
	password, err := s.password()
	if err != nil {
		return false, err
	}
	hash, err := s.Hash(ctx, password)
	if err != nil {
		return false, err
	}
	err = s.Store.Propose(ctx, catalog.CreateUser{
		Username: model.RootUsername, PasswordHash: hash, Root: true, At: s.Clock.Now().UnixMilli(),
	})
	if errors.Is(err, model.ErrUserExists) {
		return true, nil
	}
	s.seeded = err == nil
	return s.seeded, err
}

// password returns root's password: the configured one, or a generated one that is durable in the
// pending file.
func (s *Seeder) password() (string, error) {
	if s.Password != "" {
		return s.Password, access.ValidatePassword("NARAD_ADMIN_PASSWORD", s.Password)
	}
	if s.generated == "" {
		password := rand.Text()
		if err := disk.WriteFileAtomic(s.FS, s.path(pendingFile), []byte(password+"\n")); err != nil {
			return "", fmt.Errorf("write %s: %w", s.path(pendingFile), err)
		}
		s.generated = password
	}
	return s.generated, nil
}

func (s *Seeder) path(name string) string { return path.Join(s.DataDir, name) }

// finish ends seeding in a cluster that has users. It renames the password file, and logs a warning
// if a configured password has no effect (ROOT-5).
func (s *Seeder) finish() error {
	root, ok, err := s.Store.User(model.RootUsername)
	if err != nil {
		return err
	}
	ok = ok && root.Root
	if err := s.finishFile(root.PasswordHash, ok); err != nil {
		return err
	}
	s.generated = ""
	switch {
	case s.Password == "":
	case s.seeded:
		s.Logger.Info("seeded root admin with the password of NARAD_ADMIN_PASSWORD", slog.String("node", s.Node))
	case !ok || !isHashOf(root.PasswordHash, s.Password):
		s.Logger.Warn("NARAD_ADMIN_PASSWORD is set but ignored")
	}
	return nil
}

// isHashOf reports whether hash is a valid hash of password.
func isHashOf(hash, password string) bool {
	ok, err := access.Matches(hash, password)
	return ok && err == nil
}

// finishFile renames the pending file if it holds the password of root's hash, and
// removes it if it does not.
func (s *Seeder) finishFile(hash string, haveRoot bool) error {
	pending := s.path(pendingFile)
	if err := disk.RemoveIfExists(s.FS, pending+".tmp"); err != nil { // of a write that a crash cut off
		return err
	}
	b, err := disk.ReadFile(s.FS, pending, passwordFileMax)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	matches := false
	if haveRoot {
		if matches, err = access.Matches(hash, strings.TrimSuffix(string(b), "\n")); err != nil {
			return fmt.Errorf("compare %s with root's password hash: %w", pending, err)
		}
	}
	if !matches {
		return disk.RemoveIfExists(s.FS, pending)
	}
	final, err := s.freeName()
	if err != nil {
		return err
	}
	if err := s.FS.Rename(pending, final); err != nil {
		return err
	}
	s.Logger.Warn("seeded root admin with a generated password", slog.String("path", final), slog.String("node", s.Node))
	if err := disk.SyncDir(s.FS, s.DataDir); err != nil {
		// A crash may bring the pending name back; the next start renames it again.
		s.report("could not sync the directory of the root admin's password file", err)
	}
	return nil
}

// freeName is the first name of the password file that is not taken.
func (s *Seeder) freeName() (string, error) {
	name := s.path(passwordFile)
	for _, name := range []string{name, fmt.Sprintf("%s.%d", name, s.Clock.Now().UnixNano())} {
		_, err := s.FS.Stat(name)
		if errors.Is(err, fs.ErrNotExist) {
			return name, nil
		}
		if err != nil {
			return "", err
		}
	}
	return "", fmt.Errorf("no free name for %s: %w", name, fs.ErrExist)
}
