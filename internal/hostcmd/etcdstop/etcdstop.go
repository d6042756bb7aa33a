// Package etcdstop has the helper command that runs before every stop of an etcd member.
package etcdstop

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

const (
	// timeout bounds the delay of a stop, such as that of all members at once.
	timeout = 5 * time.Second
	// statusTimeout is how long a member may take to respond before the next one is tried.
	statusTimeout = time.Second
)

// Transfer returns the command "etcd-transfer CONFIG". If the member with that configuration file is etcd's leader, the
// command makes another member the leader, which spares the cluster an election.
func Transfer() helper.Command {
	run := func(ctx context.Context, args []string, _ helper.Stdio) (int, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		c, err := newClient(args[0])
		if err != nil {
			return 1, err
		}
		return 0, c.transferLeadership(ctx)
	}
	return helper.Command{Name: "etcd-transfer", Needs: 1, Run: run}
}

// client calls etcd's JSON gateway with the member's own certificate.
type client struct {
	http *http.Client
	own  string // the member's client URL
}

func newClient(configPath string) (client, error) {
	text, err := os.ReadFile(configPath)
	if err != nil {
		return client{}, err
	}
	var config struct {
		URL string `yaml:"advertise-client-urls"`
		TLS struct {
			Certificate string `yaml:"cert-file"`
			Key         string `yaml:"key-file"`
			CA          string `yaml:"trusted-ca-file"`
		} `yaml:"client-transport-security"`
	}
	if err := yaml.Unmarshal(text, &config); err != nil {
		return client{}, fmt.Errorf("cannot read %s: %w", configPath, err)
	}
	transport := &http.Transport{}
	if config.TLS.CA != "" {
		certificate, err := tls.LoadX509KeyPair(config.TLS.Certificate, config.TLS.Key)
		if err != nil {
			return client{}, err
		}
		ca, err := os.ReadFile(config.TLS.CA)
		if err != nil {
			return client{}, err
		}
		transport.TLSClientConfig = &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool()}
		transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(ca)
	}
	own, _, _ := strings.Cut(config.URL, ",") // there are two during a move to TLS, and the first works before a restart
	return client{http: &http.Client{Transport: transport}, own: own}, nil
}

// response has the fields that are needed of all of etcd's responses. IDs are decimal strings.
type response struct {
	Header struct {
		Member string `json:"member_id"`
	} `json:"header"`
	Leader  string `json:"leader"`
	Members []struct {
		ID         string   `json:"ID"`
		ClientURLs []string `json:"clientURLs"`
		IsLearner  bool     `json:"isLearner"`
	} `json:"members"`
}

func (c client) call(ctx context.Context, url, body string) (answer response, _ error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewBufferString(body))
	if err != nil {
		return answer, err
	}
	reply, err := c.http.Do(request)
	if err != nil {
		return answer, err
	}
	defer func() { _ = reply.Body.Close() }()
	if reply.StatusCode != http.StatusOK {
		return answer, fmt.Errorf("%s returned %s", url, reply.Status)
	}
	err = json.NewDecoder(reply.Body).Decode(&answer)
	return answer, err
}

func (c client) readStatus(ctx context.Context, member string) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	return c.call(ctx, member+"/v3/maintenance/status", "{}")
}

func (c client) transferLeadership(ctx context.Context) error {
	// systemd runs the command after a crash too. A member that does not respond has nothing to transfer.
	own, _ := c.call(ctx, c.own+"/v3/maintenance/status", "{}")
	if own.Leader == "" || own.Leader != own.Header.Member {
		return nil
	}
	list, err := c.call(ctx, c.own+"/v3/cluster/member/list", "{}")
	if err != nil {
		return err
	}
	var failures []error
	for _, m := range list.Members {
		if m.ID == own.Leader || m.IsLearner || len(m.ClientURLs) == 0 {
			continue
		}
		// etcd accepts no writes during a transfer, so none is tried to a member that is down or cut off.
		if status, _ := c.readStatus(ctx, m.ClientURLs[0]); status.Leader != own.Leader {
			continue
		}
		_, err := c.call(ctx, c.own+"/v3/maintenance/transfer-leadership", fmt.Sprintf(`{"targetID":%q}`, m.ID))
		if err == nil {
			return nil
		}
		failures = append(failures, fmt.Errorf("cannot transfer etcd's leadership to %s: %w", m.ClientURLs[0], err))
	}
	return errors.Join(failures...)
}
