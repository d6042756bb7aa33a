// Package integration runs the built binary against real hosts, which are systemd containers with sshd (see lab), while
// a client writes continuously (see client). It imports no other part of the module.
//
//	make test                                                               # the gate
//	make test-all GROUP=cluster                                             # a group of groups.txt
//	go test -tags integration -run TestCluster ./integration/tests/cluster  # one cluster, its steps in order
//
// The directories:
//
//   - tests holds the tests, in the directories that groups.txt names. tests/bench holds those of make bench.
//   - internal holds the code that several of them use: harness for all, the other packages for one subject each.
//   - lab, cloud, image, docker, client and manual provide hosts, an AWS, images, clients and the manual's commands.
//     browser shows pages, and chaos judges what clients have recorded.
//   - testdata is shared; harness.Testdata and harness.RepoPath find files from any directory.
//   - cmd holds the programs that the Makefile and the labs run.
//
// PGRUN selects a binary other than bin/pgrun. PGRUN_KEEP=1 keeps the hosts of a failed test for inspection.
// PGRUN_UPDATE=1, or the flag -update, writes the output of commands into the manual.
package integration
