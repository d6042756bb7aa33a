// Package region holds the helper commands for standby clusters and their primary clusters, and the one that closes
// the client ports during an import.
package region

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/guard/partner"
	"github.com/pgrun/pgrun/internal/guard/plaintext"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/run/local"
	"github.com/pgrun/pgrun/modules"
)

// Commands lists the helper commands of this package.
func Commands() []helper.Command {
	return []helper.Command{Fence(), Superseded(), Primary(), CopySource(), UpdateEndpoints(), UpdateImportPorts()}
}

// side is the part of Patroni's dynamic configuration that rest.Side describes.
type side struct {
	Follows *struct{} `json:"standby_cluster"`
	Own     struct {
		Region struct {
			Partner string `json:"partner"`
			Epoch   int64  `json:"epoch"`
		} `json:"region"`
		Import ImportFlag `json:"import"`
	} `json:"pgrun"`
}

func (s side) describe(name string) partner.Side {
	region := s.Own.Region
	return partner.Side{
		Name: name, HasRecord: true, IsStandby: s.Follows != nil, Epoch: region.Epoch, Partner: region.Partner,
	}
}

// readSide reads Patroni's copy of the dynamic configuration in the data directory, so it works even if Patroni and
// etcd are down.
func readSide(data string) (s side, err error) {
	err = osfile.ReadJSON(data+"/patroni.dynamic.json", &s)
	return s, err
}

// IsStandby reports whether a data directory belongs to a member of a standby cluster.
func IsStandby(data string) bool {
	s, _ := readSide(data) // without a record, it is not a standby
	return s.Follows != nil
}

// queryTimeout allows for a busy host in a distant region.
const queryTimeout = 4 * time.Second

// anyMemberMatches queries the members' dynamic configuration in parallel, and reports whether one meets the condition.
func anyMemberMatches(ctx context.Context, caFile string, urls []string, meets func(side) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	answers := make(chan *side, len(urls))
	for _, url := range urls {
		go func() {
			s, err := fetchSide(ctx, caFile, url)
			if err != nil {
				answers <- nil
				return
			}
			answers <- &s
		}()
	}
	for range urls {
		if s := <-answers; s != nil && meets(*s) {
			return true
		}
	}
	return false
}

func fetchSide(ctx context.Context, caFile, url string) (s side, err error) {
	request := modules.Request{URL: url, Deadline: queryTimeout}
	if strings.HasPrefix(url, "https:") {
		request.TLS = modules.TLS{Authority: caFile, Plain: plaintext.ForMembers(path.Dir(caFile))}
		if path.Base(caFile) == "sides.crt" { // the CAs of both clusters
			request.TLS.Plain = plaintext.ForPartner(path.Dir(caFile))
		}
	}
	response, err := local.New(local.Options{}).Get(ctx, request)
	if err != nil {
		return s, err
	}
	if response.Status != http.StatusOK {
		return s, fmt.Errorf("%s returned status %d", url, response.Status)
	}
	return s, json.Unmarshal(response.Body, &s)
}

// Primary returns the command `primary-side CA URL...`, a systemd condition that skips a unit on a standby cluster.
// Each URL belongs to the Patroni API of a member.
func Primary() helper.Command {
	run := func(ctx context.Context, args []string, _ helper.Stdio) (int, error) {
		if anyMemberMatches(ctx, args[0], args[1:], func(s side) bool { return s.Follows != nil }) {
			return 1, nil
		}
		// If no member responds, the unit also runs, and reports the problem itself.
		return 0, nil
	}
	return helper.Command{Name: "primary-side", Needs: 2, Run: run}
}
