package diskuse

import (
	"context"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/host/diskfree"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// content is what a directory holds, in the words of the message.
type content string

const (
	tempFiles   content = "temporary files"
	walFiles    content = "WAL"
	spillFiles  content = "changes that logical decoding has spilled"
	logFiles    content = "logs"
	tableData   content = "tables and indexes"
	otherData   content = "other data of PostgreSQL"
	backupFiles content = "backups and archived WAL"
	serviceData content = "a service's data"
	programs    content = "installed programs"
	otherFiles  content = "other files"
)

// place is a directory, without the places that are listed before it.
type place struct {
	dir     string
	content content
	entries []entry // the large ones
}

// member is this host's PostgreSQL. It is zero on other hosts.
type member struct {
	postgres.Server
	logs []string // globs
}

// findMember uses the claims, so that hosts without a database need not get the section with its passwords.
func findMember(host runner.Peer) member {
	for _, c := range host.Claims {
		if c.Role == postgres.Name && c.Guest == "" && len(c.Folders) > 0 {
			major, _ := strconv.Atoi(path.Base(path.Dir(c.Folders[0]))) // DATA_DIR/MAJOR/CLUSTER
			paths := new(postgres.Role).Paths(major, "")
			return member{postgres.Server{Bin: paths.Bin, Socket: paths.Socket, Data: c.Folders[0], Major: major}, c.Logs}
		}
	}
	return member{}
}

// listPlaces returns the places on the disk. Those with few files come first, and each before any that contains it.
func (s survey) listPlaces(ctx context.Context) []place {
	all := append([]place{{dir: "/var/log", content: logFiles}}, s.listServerPlaces(ctx)...)
	for _, c := range s.Host.Claims {
		for _, dir := range c.Folders {
			switch c.Role {
			case postgres.Name:
			case "pgbackrest":
				all = append(all, place{dir: dir + "/backup", content: backupFiles},
					place{dir: dir + "/archive", content: backupFiles})
			default:
				all = append(all, place{dir: dir, content: serviceData})
			}
		}
	}
	var ordered []place
	for _, p := range s.selectOnDisk(ctx, append(all, place{dir: "/usr", content: programs})) {
		at := slices.IndexFunc(ordered, func(outer place) bool { return isWithin(p.dir, outer.dir) })
		if at < 0 {
			ordered = append(ordered, p)
		} else if ordered[at].dir != p.dir {
			ordered = slices.Insert(ordered, at, p)
		}
	}
	return append(ordered, place{dir: s.disk.Mount, content: otherFiles})
}

func (s survey) listServerPlaces(ctx context.Context) []place {
	data := s.member.Data
	if data == "" {
		return nil
	}
	walDir := pggauge.FindWALDir(ctx, s, data)
	places := []place{
		{dir: data + "/base/pgsql_tmp", content: tempFiles}, {dir: walDir, content: walFiles},
		{dir: data + "/pg_replslot", content: spillFiles}, {dir: data + "/log", content: logFiles},
		{dir: data, content: tableData},
	}
	for _, glob := range s.member.logs {
		places = append(places, place{dir: path.Dir(glob), content: logFiles})
	}
	locations, _ := storage.TablespacesOf(ctx, s, data) // here and below, a member may have no data
	for _, location := range locations {
		for _, dir := range s.listMatching(ctx, location, "PG_*") {
			places = append(places, place{dir: dir + "/pgsql_tmp", content: tempFiles}, place{dir: dir, content: tableData})
		}
	}
	for _, own := range []string{data, walDir} { // beside them lie other versions, and what a restore has set aside
		for _, dir := range s.listMatching(ctx, path.Dir(path.Dir(own)), "[1-9][0-9]") {
			places = append(places, place{dir: dir, content: otherData})
		}
	}
	return places
}

func (s survey) listMatching(ctx context.Context, dir, pattern string) (paths []string) {
	for _, name := range s.listNames(ctx, dir) {
		if matches, _ := path.Match(pattern, name); matches {
			paths = append(paths, path.Join(dir, name))
		}
	}
	return paths
}

// selectOnDisk leaves it to df, which follows links.
func (s survey) selectOnDisk(ctx context.Context, places []place) []place {
	return slices.DeleteFunc(places, func(p place) bool {
		df := diskfree.Of(p.dir, diskfree.Mount)
		result, err := s.Query(ctx, modules.Command{Argv: df.Argv(), Recall: true})
		if err != nil { // it does not exist
			return true
		}
		disks, _ := df.Parse(string(result.Stdout))
		return len(disks) == 0 || disks[0].Mount != s.disk.Mount
	})
}

func isWithin(name, dir string) bool { return dir == "/" || strings.HasPrefix(name+"/", dir+"/") }
