package logging

import (
	"crypto/x509"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/runner"
)

// standardPort is the port for syslog over TLS (RFC 5425).
const standardPort = "6514"

var hostName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?$`)

// Validate reports invalid settings.
func (r *Role) Validate(v *runner.View) {
	if r.JournalMaxMB < 64 {
		v.Problem("journal_max_mb", "%d is too little for one day of journald's logs: use 64 or more", r.JournalMaxMB)
	}
	if r.QueueMaxMB < 64 {
		v.Problem("queue_max_mb", "%d MB is too small: use 64 or more", r.QueueMaxMB)
	}
	if r.CACertificate != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(r.CACertificate)) {
		v.Problem("ca_certificate", "contains no PEM certificate: use `!file PATH` with the path of a certificate")
	}
	if r.Forward == "" {
		return
	}
	r.validateReceiver(v)
	if _, serves := v.Host.Door(runner.DoorServer); serves && len(logFiles(v.Host)) == 0 {
		v.Warning("forward", "PostgreSQL's log is not forwarded, because postgres.parameters changes the log format or "+
			"directory, or disables log files: remove log_destination, "+
			"log_directory and logging_collector from postgres.parameters")
	}
}

func (r *Role) validateReceiver(v *runner.View) {
	name, port := r.splitReceiver()
	if _, err := netip.ParseAddr(name); err == nil {
		v.Problem("forward", "%s is an address, but rsyslog verifies host names: "+
			"use the host name from the log server's certificate", name)
		return
	}
	if !hostName.MatchString(name) || strings.Contains(r.Forward, "/") {
		v.Problem("forward", "%q is not the name of a host, or a name and a port, as in logs.example.com:6514", r.Forward)
		return
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		v.Problem("forward", "%q is not a port: use 1 to 65535, or omit the port to use %s", port, standardPort)
	}
}

// splitReceiver returns the receiver's name and port.
func (r *Role) splitReceiver() (name, port string) {
	if name, port, err := net.SplitHostPort(r.Forward); err == nil {
		return name, port
	}
	return r.Forward, standardPort
}
