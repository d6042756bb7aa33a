// Package region holds the verbs of a cluster that has a standby cluster, or is one.
package region

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Verbs lists the verbs of this package.
func Verbs() []helper.Command {
	return []helper.Command{Fence(), Superseded(), Primary(), CopySource(), UpdateEndpoints()}
}

// side is the part of Patroni's dynamic configuration that rest.Side describes.
type side struct {
	Follows *struct{} `json:"standby_cluster"`
	Own     struct {
		Region struct {
			Partner string `json:"partner"`
			Epoch   int64  `json:"epoch"`
		} `json:"region"`
	} `json:"pgrun"`
}

// readSide reads the copy that Patroni keeps with the data, which needs neither Patroni nor etcd.
func readSide(data string) (side, error) {
	var s side
	text, err := os.ReadFile(data + "/patroni.dynamic.json")
	if err != nil {
		return s, err
	}
	return s, json.Unmarshal(text, &s)
}

// IsStandby reports whether the data in a folder is that of a member of a standby cluster.
func IsStandby(data string) bool {
	s, _ := readSide(data) // without a record it is none
	return s.Follows != nil
}

// askWithin is for a busy host far away.
const askWithin = 4 * time.Second

// anySays asks members for their dynamic configuration at once, until one meets a condition.
func anySays(ctx context.Context, authority string, urls []string, meets func(side) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	roots := x509.NewCertPool()
	known, _ := os.ReadFile(authority) // without it no certificate is believed
	roots.AppendCertsFromPEM(known)
	client := &http.Client{
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	answers := make(chan *side, len(urls))
	for _, url := range urls {
		go func() {
			s, err := ask(ctx, client, url)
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

func ask(ctx context.Context, client *http.Client, url string) (s side, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return s, err
	}
	response, err := client.Do(request)
	if err != nil {
		return s, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return s, fmt.Errorf("%s answers %s", url, response.Status)
	}
	err = json.NewDecoder(io.LimitReader(response.Body, 1<<20)).Decode(&s)
	return s, err
}

// Primary is `primary-side AUTHORITY URL...`, a condition of units. It exits with 1 if a member says at its URL
// that the cluster is a standby cluster. Where none answers, the unit runs and reports that.
func Primary() helper.Command {
	run := func(ctx context.Context, args []string, _ helper.Stdio) (int, error) {
		if anySays(ctx, args[0], args[1:], func(s side) bool { return s.Follows != nil }) {
			return 1, nil
		}
		return 0, nil
	}
	return helper.Command{Name: "primary-side", Needs: 2, Run: run}
}
