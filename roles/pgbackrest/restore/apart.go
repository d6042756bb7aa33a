package restore

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/postgres"
)

// mapped makes the folders beside those in use, and returns the options with which pgBackRest restores to them.
func (j *job) mapped(ctx context.Context, h modules.Host) (options []string, err error) {
	spaces, err := repo.Tablespaces(ctx, h, repo.Of(j.View), j.from)
	if err != nil {
		return nil, err
	}
	var wanted []string
	for _, s := range spaces {
		wanted = append(wanted, s.Location)
		options = append(options, fmt.Sprintf("--tablespace-map=%d=%s", s.OID, s.Location+beside))
	}
	if j.wal != "" {
		wanted, options = append(wanted, j.wal), append(options, "--link-map=pg_wal="+j.wal+beside)
	}
	if err := j.clearBeside(ctx, h, wanted); err != nil {
		return nil, err
	}
	for _, folder := range wanted {
		if err := h.MakeDir(ctx, folder+beside, private()); err != nil {
			return nil, err
		}
	}
	return options, nil
}

// clearBeside deletes what an earlier copy or replay has left, unless pgBackRest continues with it.
func (j *job) clearBeside(ctx context.Context, h modules.Host, wanted []string) error {
	continued, err := filled(ctx, h, j.restored())
	if err != nil {
		return err
	}
	known, err := j.homes(ctx, h, j.server.Data, j.restored())
	if err != nil {
		return err
	}
	for _, folder := range slices.Concat(known, wanted) {
		if !continued || !slices.Contains(wanted, folder) {
			if err := removeAll(ctx, h, folder+beside); err != nil {
				return err
			}
		}
	}
	return nil
}

// apart returns the options of systemd-run with which a server on the restored data finds FOLDER.restored
// in place of each tablespace's folder. CREATE TABLESPACE has its folder in the WAL: replayed as it is, it
// would have that server write into the files of the running cluster.
func (j *job) apart(ctx context.Context, h modules.Host, data string) (options []string, err error) {
	if data != j.restored() {
		return nil, nil
	}
	folders, err := j.homes(ctx, h, j.server.Data, data)
	if err != nil {
		return nil, err
	}
	for _, folder := range slices.DeleteFunc(folders, func(folder string) bool { return folder == j.wal }) {
		hide, err := j.hidden(ctx, h, folder)
		if err != nil {
			return nil, err
		}
		if hide {
			options = append(options, fmt.Sprintf("--property=BindPaths=%q:%q", folder+beside, folder))
		}
	}
	return options, nil
}

// hidden reports whether the restored server must not see a folder, and makes both ends of that mount.
// It may see one that only it uses: an earlier replay has created a tablespace there.
func (j *job) hidden(ctx context.Context, h modules.Host, folder string) (bool, error) {
	used, err := j.homes(ctx, h, j.server.Data)
	if err != nil {
		return false, err
	}
	own, err := modules.Lookup(ctx, h, folder+beside)
	if err != nil || own == nil && !slices.Contains(used, folder) {
		return false, err
	}
	return true, errors.Join(makeMissing(ctx, h, folder+beside), makeMissing(ctx, h, folder))
}

// dropUncommitted removes what is left of a CREATE TABLESPACE that was replayed without its commit, as by a
// restore to a moment just before it. pgBackRest takes no backup of data with such a link.
func (j *job) dropUncommitted(ctx context.Context, h modules.Host, data string) error {
	links, err := postgres.TablespaceLinks(ctx, h, data)
	if err != nil || len(links) == 0 || data != j.restored() {
		return err
	}
	var known []string
	const query = "SELECT pg_catalog.json_agg(oid::pg_catalog.text) FROM pg_catalog.pg_tablespace;"
	if err := j.serverIn(data).Query(ctx, h, "postgres", query, nil, &known); err != nil {
		return err
	}
	for _, link := range links {
		if slices.Contains(known, path.Base(link.Path)) {
			continue
		}
		own := home(link.Target) + beside
		names, _ := h.ReadDir(ctx, own) // there may be none
		for _, name := range names {
			if strings.HasPrefix(name, "PG_") {
				_ = h.Remove(ctx, own+"/"+name) // only if it is empty; it would be in the way of the next CREATE
			}
		}
		if err := h.Remove(ctx, link.Path); err != nil {
			return err
		}
	}
	return nil
}
