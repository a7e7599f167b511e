// Package upgrade checks that today's binary opens what released binaries wrote.
//
// Each file in testdata/<commit> is a zstd-compressed tar archive that the binary of that commit
// wrote, with manifest.json, which records what that binary's API returned for the same data:
//
//   - node.tar.zst: a secured node after kill -9, with messages that are only in its WAL and a
//     child whose cursor is behind;
//   - cluster.tar.zst: three secured nodes with replicated topics, after kill -9;
//   - backup.tar.zst: a backup of the node.
//
// The fixtures stand for users' data: never rewrite one to make a test pass. To add those of a new
// release, run this on Linux. It builds the commit from the git history and overwrites nothing.
//
//	go test ./tests/upgrade -run TestGenerate -generate COMMIT
//
// The rolling upgrade of a running cluster is tested in tests/cluster.
package upgrade
