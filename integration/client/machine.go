package client

import (
	"context"
	_ "embed"
	"io"
	"strings"

	"github.com/pgrun/pgrun/integration/docker"
)

//go:embed Query.java
var querySource string

const (
	workDir   = "/srv/application"
	classPath = workDir + ":/usr/share/java/postgresql.jar"
	// Debian's /usr/bin/psql is a Perl script that costs more than a connection does.
	inWorkDir = `mkdir -p ` + workDir + ` && cd ` + workDir + ` && PATH=/usr/lib/postgresql/$POSTGRES/bin:$PATH && `
)

// Machine is a lab host that runs clients. psql works on any host that has it; JDBC needs the image stage "clients".
type Machine struct {
	Container string
	Password  string
}

// shellArgs returns the docker arguments that run a script. The script's arguments start at $1.
func (m Machine) shellArgs(script string, args ...string) []string {
	return append([]string{
		"exec", "--interactive", "--env", "PGPASSWORD=" + m.Password, m.Container, "sh", "-c", inWorkDir + script, "sh",
	}, args...)
}

func (m Machine) runScript(ctx context.Context, stdin io.Reader, script string, args ...string) (string, error) {
	out, err := docker.Run(ctx, stdin, "docker", m.shellArgs(script, args...)...)
	return strings.TrimSpace(out), err
}

// WriteFile writes a file on the machine. A relative path is relative to the clients' working directory.
func (m Machine) WriteFile(ctx context.Context, path, content string) error {
	_, err := m.runScript(ctx, strings.NewReader(content), `mkdir -p "$(dirname "$1")" && cat >"$1"`, path)
	return err
}

// Psql runs one statement with the psql command that pgrun connect printed, and returns its rows.
func (m Machine) Psql(ctx context.Context, p Printed, statement string) (string, error) {
	return m.runScript(ctx, nil, `timeout 120 `+p.Psql+` -XAtqwc "$1"`, statement)
}

// JDBC runs one statement with the printed JDBC URL, and returns the first column of its rows.
func (m Machine) JDBC(ctx context.Context, p Printed, statement string) (string, error) {
	const script = `{ [ -e Query.class ] || { cat >Query.java && javac Query.java; }; } &&
timeout 120 java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -classpath ` + classPath + ` Query "$1" "$2"`
	return m.runScript(ctx, strings.NewReader(querySource), script, p.JDBC, statement)
}
