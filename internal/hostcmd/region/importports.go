package region

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// ImportTable is the nftables table that rejects clients during an import.
const ImportTable = "pgrun_import"

// ImportFlag is pgrun.import in the dynamic configuration. It is a stored format.
type ImportFlag struct {
	IsClosed bool `json:"closed"`
	// Serial rises with each change, so that a member with an outdated configuration cannot undo one.
	Serial int64 `json:"serial"`
}

// savedFlag is the content of ImportPorts.Saved.
type savedFlag struct {
	Format release.Format `json:"format"`
	ImportFlag
}

// ImportPorts is the JSON file that UpdateImportPorts takes. It is a stored format.
type ImportPorts struct {
	Ports []int `json:"ports"`
	// Peers may always connect. The hosts in Source may connect to ServerPort.
	Peers      []netip.Addr `json:"peers"`
	Source     []string     `json:"source,omitempty"`
	ServerPort int          `json:"server_port,omitempty"`
	// Members, CA and Pooler are as in Endpoints.
	Members []string `json:"members"`
	CA      string   `json:"ca"`
	Pooler  string   `json:"pooler"`
	// Saved is the file with the last ImportFlag, which holds while no member responds.
	Saved string `json:"saved"`
}

// UpdateImportPorts returns the command `update-import-ports SETTINGS`, which a timer runs as root. It makes the kernel
// reject clients while the ImportFlag is closed.
func UpdateImportPorts() helper.Command {
	run := func(ctx context.Context, args []string, _ helper.Stdio) (int, error) {
		var p ImportPorts
		file, err := openSettings(args[0], &p)
		if err != nil {
			return 1, err
		}
		defer file.Close()
		reported := p.fetchFlag(ctx) // without the lock, for which a switchover may wait
		if err := lockSettings(file); err != nil {
			return 1, err
		}
		return 0, p.followFlag(ctx, reported)
	}
	return helper.Command{Name: "update-import-ports", Needs: 1, Run: run}
}

// responseGrace is how long the other members may take after the first response.
const responseGrace = 500 * time.Millisecond

// fetchFlag returns the newest flag that a member has, or nil if none responds.
func (p ImportPorts) fetchFlag(ctx context.Context) (newest *ImportFlag) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	anyMemberMatches(ctx, p.CA, p.Members, func(s side) bool {
		if newest == nil || s.Own.Import.Serial > newest.Serial {
			newest = &s.Own.Import
		}
		time.AfterFunc(responseGrace, cancel)
		return false
	})
	return newest
}

func (p ImportPorts) followFlag(ctx context.Context, reported *ImportFlag) error {
	saved := ImportFlag{IsClosed: true}
	_ = osfile.ReadJSON(p.Saved, &saved) // a host that has never heard of a member stays closed
	// Without a serial, the import has ended.
	if reported == nil || *reported == saved || reported.Serial != 0 && reported.Serial < saved.Serial {
		return p.setPorts(ctx, saved.IsClosed)
	}
	if err := p.setPorts(ctx, reported.IsClosed); err != nil { // first, since the disk may be full
		return err
	}
	text, _ := json.Marshal(savedFlag{ImportFlag: *reported}) // it has only a bool and numbers
	return atomicfile.Write(p.Saved, text, nil)
}

func (p ImportPorts) setPorts(ctx context.Context, isClosed bool) error {
	listed, pooler := listTable(ctx, ImportTable), readPooler(p.Pooler)
	if !isClosed {
		if listed == "" {
			return nil
		}
		pooler.reset(ctx, listUnserved)
		return loadRuleset(ctx, replaceTable(ImportTable, ""))
	}
	rules := p.buildRules(ctx)
	// nft lists rules in words of its own, so a digest tells whether they are current.
	digest := fmt.Sprintf(`comment "%08x"`, crc32.ChecksumIEEE([]byte(rules)))
	if strings.Contains(listed, digest) {
		return nil
	}
	if err := loadRuleset(ctx, replaceTable(ImportTable, `iif "lo" accept `+digest+"\n"+rules)); err != nil {
		return err
	}
	if listed == "" {
		pooler.reset(ctx, listDatabases)
	}
	return nil
}

func (p ImportPorts) buildRules(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var rules []string
	accept := func(match string, addresses []netip.Addr) {
		for _, address := range addresses {
			family := "ip6"
			if address.Unmap().Is4() {
				family = "ip"
			}
			rules = append(rules, fmt.Sprintf("%s saddr %s %saccept\n", family, address.Unmap().WithZone(""), match))
		}
	}
	accept("", p.Peers)
	for _, host := range p.Source {
		addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // the next run tries again
		accept(fmt.Sprintf("tcp dport %d ", p.ServerPort), addresses)
	}
	slices.Sort(rules)
	return strings.Join(rules, "") + rejectPorts(p.Ports)
}
