// Package foreign finds a Patroni, etcd or PostgreSQL with data that pgrun did not set up. It only reads files, and
// passes over what it cannot read: the roles still refuse a port or a directory that is taken.
package foreign

import (
	"bytes"
	"context"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/runner"
)

// Advice is the step that leads from somebody else's server to a cluster of pgrun's.
const Advice = "to copy its data to a new cluster on other hosts, start with pgrun init --from URI, which chooses " +
	"between adoption (docs/adoption.md) and import (docs/import.md)"

const (
	// These files may name a data directory.
	configPatterns = `/etc/patroni*.y*ml /etc/patroni/*.y*ml /etc/postgresql/*/*/postgresql.conf /etc/default/etcd
/etc/etcd/*.conf /etc/etcd/*.y*ml /etc/systemd/system/*.service /etc/systemd/system/*.service.d/*.conf`
	// PostgreSQL's data may be in these directories, or up to two levels below them.
	usualRoots   = "/var/lib/postgresql /var/lib/pgsql /usr/local/pgsql /pg /pgdata /data /srv"
	packagedEtcd = "/var/lib/etcd/default"
	etcdDatabase = "/member/snap/db"
	firstUserOID = 16384
)

var (
	dataSetting = regexp.MustCompile(`(?m)^[^#\n]*(?:(?i:data[-_]dir(?:ectory)?|pgdata)| -D)[ \t:='"]+(/[^\s'"#,}]+)`)
	etcdSetting = regexp.MustCompile(`(?m)^\s*ETCD_`)
)

// Refuse returns a refusal if a host of the groups etcd or postgres is somebody else's. Once pgrun has configured a
// service, other servers may run beside it.
func Refuse(ctx context.Context, r modules.Reader, cluster string, p runner.Peer) error {
	h, data, store := host{r}, findClaimedDir(p, "postgres"), findClaimedDir(p, "etcd")
	if data+store == "" {
		return nil
	}
	// A replaced machine has only the data, on the disk of its predecessor.
	hasPatroni := h.isConfigured(ctx, "patroni", "config.yml") || data != "" && h.isOwnData(ctx, data)
	isNewMember := data != "" && !hasPatroni
	isNewStore := store != "" && !h.isConfigured(ctx, "etcd", "etcd.yml") &&
		!h.has(ctx, "/var/lib/pgrun/etcd-"+cluster+".json")
	if !isNewMember && !isNewStore {
		return nil
	}
	found, dirs := h.findRunning(ctx)
	if hasPatroni {
		found = nil
	}
	dirs = append(dirs, h.findConfigured(ctx)...)
	if isNewMember {
		found = append(found, h.findPostgres(ctx, dirs, data)...)
	}
	if isNewStore {
		found = append(found, h.findEtcd(ctx, dirs, store)...)
	}
	return newRefusal(p.Name, found)
}

func newRefusal(name string, found []string) error {
	if len(found) == 0 {
		return nil
	}
	what := quote.Printable(strings.Join(slices.Compact(slices.Sorted(slices.Values(found))), ", "))
	return runner.Refusing("%s is not pgrun's host", name).
		Because("it has what pgrun did not set up, and does not take over in place (%s)", what).
		Next(Advice).Next("or correct the host's address in the inventory (docs/troubleshooting.md#foreign-host)")
}

// findClaimedDir returns the data directory of a role, or "" if the host does not have the role.
func findClaimedDir(p runner.Peer, role string) string {
	for _, c := range p.Claims {
		if c.Role == role && c.Guest == "" && len(c.Folders) > 0 {
			return c.Folders[0]
		}
	}
	return ""
}

// isConfigured reports whether a service has one of the two files that every release has written before starting it.
func (h host) isConfigured(ctx context.Context, service, file string) bool {
	return h.has(ctx, "/etc/systemd/system/"+service+".service.d/pgrun.conf") ||
		strings.HasPrefix(h.read(ctx, path.Join("/etc", service, file)), "# Written by pgrun")
}

func (h host) isOwnData(ctx context.Context, dir string) bool {
	return strings.Contains(h.read(ctx, dir+"/pg_hba.conf"), "pgrun_probe")
}

// findPostgres describes the foreign data in the given directories and in the usual ones.
func (h host) findPostgres(ctx context.Context, dirs []string, wanted string) (found []string) {
	for _, root := range append(strings.Fields(usualRoots), path.Dir(path.Dir(wanted))) {
		dirs = slices.Concat(dirs, []string{root}, h.glob(ctx, root+"/*"), h.glob(ctx, root+"/*/*"))
	}
	// destroy.yml leaves the program. A server that ran beside the cluster must not keep it from being built again.
	wasOurs := h.has(ctx, "/usr/libexec/pgrun/pgrun")
	for _, name := range dirs {
		switch dir := h.resolve(ctx, name); {
		case !h.has(ctx, dir+"/global/pg_control") || h.isOwnData(ctx, dir):
		case h.has(ctx, dir+"/patroni.dynamic.json"), (name == wanted || !wasOurs) && !IsEmpty(ctx, h, dir):
			found = append(found, "PostgreSQL's data in "+dir)
		}
	}
	return found
}

// IsEmpty reports whether a data directory certainly has no databases and tables but those of initdb.
func IsEmpty(ctx context.Context, r modules.Reader, dir string) bool {
	if _, err := r.ReadDir(ctx, dir+"/base"); err != nil {
		return false
	}
	hasUserOID := func(name string) bool {
		oid, _ := strconv.Atoi(path.Base(name)) // other names count as 0
		return oid >= firstUserOID
	}
	return !slices.ContainsFunc([]string{"/base/*", "/pg_tblspc/*", "/base/*/*"}, func(pattern string) bool {
		return slices.ContainsFunc(host{r}.glob(ctx, dir+pattern), hasUserOID)
	})
}

// findEtcd describes the foreign data of etcd. Data in the wanted directory that nothing else uses may have survived
// its machine, and the role compares it with the cluster.
func (h host) findEtcd(ctx context.Context, dirs []string, wanted string) (found []string) {
	usual := slices.DeleteFunc([]string{"/var/lib/etcd", packagedEtcd}, func(dir string) bool { return dir == wanted })
	for _, dir := range append(usual, dirs...) {
		if h.has(ctx, dir+etcdDatabase) && (dir != packagedEtcd || h.isPackagedEtcdUsed(ctx)) {
			found = append(found, "etcd's data in "+dir)
		}
	}
	return found
}

// isPackagedEtcdUsed reports whether the etcd that Debian's package starts has settings or keys.
func (h host) isPackagedEtcdUsed(ctx context.Context) bool {
	db, err := h.ReadFile(ctx, packagedEtcd+etcdDatabase, 32<<20)
	if err != nil {
		return true
	}
	// A key is stored under its revision: two big-endian numbers of 8 bytes, with "_" between them.
	parts := bytes.Split(db, []byte("_\x00\x00\x00\x00\x00\x00\x00\x00"))
	return etcdSetting.MatchString(h.read(ctx, "/etc/default/etcd")) ||
		slices.ContainsFunc(parts[:len(parts)-1], func(before []byte) bool {
			return bytes.HasPrefix(before[max(0, len(before)-8):], make([]byte, 4))
		})
}
