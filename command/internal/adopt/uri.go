package adopt

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgclient"
	"github.com/pgrun/pgrun/internal/pg/pguri"
)

// Address holds the location of the source and the credentials for it.
type Address struct {
	source pguri.Source
	login  pgclient.Login // without the host
	caPath string         // value of sslrootcert

	hasSystemCA, isBindingImplied bool
}

// uriForm captures the user, the password, the hosts, the database and the options.
var uriForm = regexp.MustCompile(
	`^postgres(?:ql)?://(?:([^:@/?]*)(?::([^@/?]*))?@)?([^@/?]+)(?:/([^@/?]*))?(?:\?([^@]*))?$`)

// Parse parses a URI as libpq does, but for TCP only. Its errors never quote the URI, which may contain the password.
func Parse(uri string) (Address, error) {
	parts := uriForm.FindStringSubmatch(uri)
	if parts == nil {
		return Address{}, errors.New("expected postgresql://USER:PASSWORD@HOST:PORT/DATABASE; in a password, " +
			"encode @ as %40, / as %2F and ? as %3F, or set PGPASSWORD")
	}
	given, security, err := optionsOf(parts)
	if err != nil {
		return Address{}, err
	}
	a := Address{isBindingImplied: security.IsBindingImplied}
	if a.source, err = pguri.ParseSource("postgresql://" + parts[3]); err != nil {
		return Address{}, err
	}
	a.login = pgclient.Login{
		Port: a.source.Port, Password: given["password"], Dial: (&net.Dialer{Timeout: sessionTimeout / 3}).DialContext,
		User: cmp.Or(given["user"], superuser), Database: cmp.Or(given["dbname"], "postgres"),
		SSLMode: security.SSLMode, ChannelBinding: security.ChannelBinding, KeepsDateStyle: true,
	}
	if !slices.Contains(strings.Fields("disable allow prefer require verify-ca verify-full"), a.login.SSLMode) {
		return Address{}, errors.New("sslmode must be disable, allow, prefer, require, verify-ca or verify-full")
	}
	if a.hasSystemCA = security.SSLRootCert == pguri.SystemCA; a.hasSystemCA {
		security.SSLRootCert = cmp.Or(os.Getenv("SSL_CERT_FILE"), findSystemCA())
	}
	a.caPath, err = filepath.Abs(cmp.Or(security.SSLRootCert, inHome(".postgresql/root.crt")))
	a.login.CA, _ = inputfile.ReadText(a.caPath) // only some modes need it
	return a, err
}

// findSystemCA returns the controller's file of public CAs.
func findSystemCA() string {
	for _, path := range []string{"/etc/ssl/cert.pem", "/etc/pki/tls/certs/ca-bundle.crt"} {
		if osfile.Exists(path) {
			return path
		}
	}
	return pguri.DebianCAFile
}

// optionsOf returns user, password and dbname by name, and the other options. The URI takes precedence over the
// environment.
func optionsOf(parts []string) (map[string]string, pguri.Security, error) {
	given := map[string]string{
		"user": os.Getenv("PGUSER"), "password": os.Getenv("PGPASSWORD"), "dbname": os.Getenv("PGDATABASE"),
	}
	security := pguri.Security{SSLMode: os.Getenv("PGSSLMODE"), SSLRootCert: os.Getenv("PGSSLROOTCERT"),
		ChannelBinding: os.Getenv("PGCHANNELBINDING")}
	options := []string{"user=" + parts[1], "password=" + parts[2], "dbname=" + parts[4]}
	for _, option := range append(options, strings.FieldsFunc(parts[5], func(r rune) bool { return r == '&' })...) {
		name, escaped, _ := strings.Cut(option, "=")
		value, err := url.PathUnescape(escaped)
		if err != nil {
			return nil, security, errors.New("the URI has a % without two hexadecimal digits: encode a literal % as %25")
		}
		if _, isLogin := given[name]; isLogin {
			given[name] = cmp.Or(value, given[name])
		} else if err := security.Set(name, value); err != nil {
			return nil, security, err
		}
	}
	err := security.Complete()
	return given, security, err
}

func inHome(name string) string {
	home, _ := os.UserHomeDir() // without a home directory the file is simply not found
	return filepath.Join(home, name)
}

// loginFor returns the login for one of the hosts.
func (a Address) loginFor(host string) pgclient.Login {
	login := a.login
	login.Host = host
	stored, _ := inputfile.ReadText(cmp.Or(os.Getenv("PGPASSFILE"), inHome(".pgpass"))) // the file is optional
	login.Password = cmp.Or(login.Password, login.StoredPassword(string(stored)))
	return login
}

func (a Address) resolveHosts(ctx context.Context) (all []netip.Addr) {
	for _, host := range a.source.Hosts {
		addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // the checks of site.yml and import.yml remain
		for _, address := range addresses {
			all = append(all, address.Unmap())
		}
	}
	return all
}

func (a Address) joinHosts() string {
	port := strconv.Itoa(a.source.Port)
	return lists.Join(a.source.Hosts, ",", func(host string) string { return net.JoinHostPort(host, port) })
}

// formatImportURI returns the value of import.yml's variable "from".
func (a Address) formatImportURI(user string) string {
	uri := "postgresql://" + url.User(user).String() + "@" + a.joinHosts() + "/" + url.PathEscape(a.login.Database)
	var options []string
	switch mode := a.login.SSLMode; {
	case a.hasSystemCA:
		options = []string{"sslmode=" + mode, "sslrootcert=" + pguri.SystemCA}
	case strings.HasPrefix(mode, "verify"), mode == "require" && a.login.CA != nil:
		options = []string{"sslmode=" + mode, "sslrootcert=CA_FILE_ON_THE_MEMBERS"}
	case mode == "allow":
		options = []string{"sslmode=prefer"}
	case !a.isBindingImplied:
		options = []string{"sslmode=" + mode}
	}
	if a.login.ChannelBinding != "" && !a.isBindingImplied {
		options = append(options, "channel_binding="+a.login.ChannelBinding)
	}
	return strings.TrimSuffix(uri+"?"+strings.Join(options, "&"), "?")
}

// listStandbyLacks returns the checks of the server that the URI demands, and that standby_of cannot.
func (a Address) listStandbyLacks() (lacks []string) {
	if a.login.SSLMode == "verify-ca" || a.login.SSLMode == "require" && a.login.CA != nil {
		lacks = append(lacks, "verify-ca")
	}
	if a.login.ChannelBinding == "require" && !a.isBindingImplied {
		lacks = append(lacks, "channel_binding")
	}
	return lacks
}

// clusterKeys returns the YAML lines, for the inventory's "cluster" section, that say how to reach the source server.
func (a Address) clusterKeys() []string {
	key := `standby_of: "postgresql://` + a.joinHosts()
	switch a.login.SSLMode {
	case "verify-full":
		return []string{key + `?sslmode=verify-full"`, "standby_ca_certificate: !file " + strconv.Quote(a.caPath)}
	case "require", "verify-ca":
		return []string{key + `?sslmode=require"`}
	}
	return []string{key + `"`}
}
