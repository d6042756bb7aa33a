package failover

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/pg/pgclient"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
)

// configPath is the configuration of Patroni. The commands use its addresses and credentials, so they have no file of
// their own that could differ from it.
const configPath = "/etc/patroni/config.yml"

type config struct {
	Scope, Namespace, Name string
	RestAPI                struct {
		Address        string `yaml:"connect_address"`
		Allowlist      []string
		CertFile       string
		Authentication credentials
	}
	Etcd3 struct {
		Hosts                       []string
		Protocol, Cert, Key, CACert string
	}
	PostgreSQL struct {
		Address        string `yaml:"connect_address"`
		DataDir        string `yaml:"data_dir"`
		BinDir         string `yaml:"bin_dir"`
		Authentication struct{ Superuser, Rewind credentials }
		Parameters     struct {
			SocketDir string `yaml:"unix_socket_directories"`
		}
	}
	Tags struct {
		ReplicateFrom string
		Differs       string `yaml:"collation_differs"`
	}
	Watchdog struct{ Mode, Device, Identity string }
}

type credentials struct{ Username, Password, SSLMode, SSLRootCert string }

// member is the Patroni member on this host, with its clients.
type member struct {
	config
	etcd api.Client
	web  *webClient
	out  io.Writer
	// needsReload is set while PostgreSQL has not read what block or avoidIndexes has written.
	needsReload bool
}

func newMember(out io.Writer) (*member, error) {
	text, err := os.ReadFile(configPath)
	if err != nil {
		return nil, err
	}
	m := &member{out: out}
	if yaml.Unmarshal(text, &m.config) != nil { // the parser's error may contain a secret
		return nil, fmt.Errorf("%s cannot be read as YAML", configPath)
	}
	m.web = newWebClient(m.config, requestTimeout)
	m.etcd, err = newEtcdClient(m.config, m.web)
	return m, err
}

// logf writes a line to journald, through Patroni's output or that of the watch.
func (m *member) logf(format string, args ...any) { fmt.Fprintf(m.out, "pgrun: "+format+"\n", args...) }

// application names the sessions of these commands in pg_stat_activity.
const application = "pgrun-watch"

// newLogin returns the login to the server at HOST:PORT.
func newLogin(address string, as credentials) (*pgclient.Login, error) {
	host, port, err := splitAddress(address)
	if err != nil {
		return nil, err
	}
	login := &pgclient.Login{
		Host: host, Port: port, Database: "postgres", User: as.Username, Password: as.Password, SSLMode: "prefer",
		Options: "-c application_name=" + application + " -c search_path=pg_catalog", Dial: new(net.Dialer).DialContext,
	}
	if as.SSLRootCert != "" {
		login.SSLMode = as.SSLMode
		login.CA, err = os.ReadFile(as.SSLRootCert)
	}
	return login, err
}

func splitAddress(address string) (host string, port int, err error) {
	host, number, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, err
	}
	port, err = strconv.Atoi(number)
	return host, port, err
}

func (m *member) newLocalLogin() (*pgclient.Login, error) {
	login, err := newLogin(m.PostgreSQL.Address, credentials{Username: m.PostgreSQL.Authentication.Superuser.Username})
	if err != nil {
		return nil, err
	}
	login.Host, _, _ = strings.Cut(m.PostgreSQL.Parameters.SocketDir, ",")
	login.SSLMode = "disable"
	return login, nil
}

// queryLocal returns the first row of a query on this host's server.
func (m *member) queryLocal(ctx context.Context, sql string) ([]string, error) {
	login, err := m.newLocalLogin()
	if err != nil {
		return nil, err
	}
	return queryRow(ctx, login, sql)
}

// queryRow returns the first row of a query. NULL is "".
func queryRow(ctx context.Context, login *pgclient.Login, sql string) (row []string, err error) {
	err = login.Session(ctx, func(c *pgclient.Conn) error {
		reply, err := c.Query(ctx, sql)
		if err != nil {
			return err
		}
		if len(reply.Rows) == 0 {
			return fmt.Errorf("no row for %s", sql)
		}
		row = make([]string, len(reply.Rows[0]))
		for i, value := range reply.Rows[0] {
			if value != nil {
				row[i] = *value
			}
		}
		return nil
	})
	return row, err
}
