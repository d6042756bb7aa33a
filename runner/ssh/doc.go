// Package ssh connects to hosts: it logs in, checks the host's key, uploads the
// pgrun binary if it is missing there, and starts the worker.
//
//	dialer := ssh.NewDialer(ssh.Options{Forks: 50})
//	defer dialer.Close()
//	if err := dialer.Validate(connection, "db1"); err != nil { ... } // does not connect
//	client, err := dialer.Open(ctx, connection, "db1")
//	stream, err := client.StartWorker(ctx, self, []string{"worker"})
//
// A host's error is a [runner.FailureError]. It records whether the host counts as unreachable or as failed, and what
// the operator can do.
//
// Package openssh finds out where a host is and which keys to offer. Keys come
// from files and from the agent, which is never forwarded. Host keys are always
// checked, on the host and on every jump host before it.
//
// The password for sudo goes to sudo's standard input, after its prompt, and is
// tried once on each host.
//
// Every wait has a timeout: connecting, the handshake, starting the worker, and a stalled upload. A connection is
// closed if the host is silent for 45 s. Everything that is read from a host is limited in length.
package ssh
