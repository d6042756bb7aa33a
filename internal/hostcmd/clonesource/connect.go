package clonesource

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// ConfigFile is pgBackRest's configuration for the source's repositories. It exists while the tunnel is open, and is of
// no use afterwards.
const ConfigFile = "/run/pgrun-clone.conf"

// How many files pgBackRest copies at once. Even a small host needs several, since they wait for the tunnel. Each costs
// the source's host a process and a cached file.
const (
	MinProcesses = 4
	MaxProcesses = 16
)

// Connect returns the clone's end of the tunnel. Its arguments are USER GREETING.
func Connect() helper.Command {
	run := func(ctx context.Context, args []string, std helper.Stdio) (int, error) {
		account, err := findAccount(args[0])
		if err != nil {
			return 1, err
		}
		p := proxy{configFile: ConfigFile, group: int(account.Gid), key: rand.Text()}
		if err := json.Unmarshal([]byte(args[1]), &p.greeting); err != nil {
			return 1, err
		}
		if strings.ContainsAny(p.CipherPass, "\r\n") || len(p.Repositories) == 0 {
			return 1, errors.New("the source's host reports no usable repository: run site.yml for the source")
		}
		return 0, p.serveLoopback(ctx, std)
	}
	return helper.Command{Name: "connect-repository", Needs: 2, Run: run}
}

// proxy passes the requests of the local pgBackRest into the tunnel.
type proxy struct {
	greeting
	configFile string
	group      int    // may read configFile
	key        string // keeps the host's other users out
	tunnel     http.RoundTripper
}

func (p *proxy) serveLoopback(ctx context.Context, std helper.Stdio) error {
	listener, err := listenLoopback()
	if err != nil {
		return err
	}
	defer listener.Close()
	config := p.renderConfig(listener.Addr())
	if err := p.writeConfig(config); err != nil {
		return err
	}
	defer func() {
		if osfile.Text(p.configFile) == config { // otherwise it belongs to a later run
			_ = os.Remove(p.configFile)
		}
	}()
	fmt.Fprintln(std.Out, helper.Ready)
	conn, ended := connectStreams(std)
	transport := http.Transport{
		Protocols: tunnelProtocols(), HTTP2: keepAlive(), DisableCompression: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil },
	}
	if p.tunnel, err = transport.NewClientConn(ctx, "http", "source:80"); err != nil {
		return err
	}
	server := http.Server{Handler: p, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(listener) }()
	<-ended
	return server.Close()
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	if key, _, _ := strings.Cut(credential, "/"); subtle.ConstantTimeCompare([]byte(key), []byte(p.key)) != 1 {
		writeError(w, fs.ErrPermission)
		return
	}
	request := r.Clone(r.Context())
	request.URL.Scheme, request.URL.Host, request.RequestURI = "http", "source", ""
	response, err := p.tunnel.RoundTrip(request)
	if err != nil {
		writeError(w, err)
		return
	}
	defer response.Body.Close()
	maps.Copy(w.Header(), response.Header)
	w.WriteHeader(response.StatusCode)
	if _, err := io.Copy(w, response.Body); err != nil {
		panic(http.ErrAbortHandler) // breaks the connection, so that the body does not look complete
	}
}

// listenLoopback listens with a throwaway certificate, because pgBackRest uses S3 only over TLS.
func listenLoopback() (net.Listener, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{NotBefore: time.Now(), NotAfter: time.Now().AddDate(0, 1, 0)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}},
	})
}

func (p *proxy) renderConfig(address net.Addr) string {
	var text strings.Builder
	// Without job-retry=0, a copy whose tunnel is gone would keep the host locked for minutes.
	fmt.Fprintf(&text, "[global]\nlock-path=/run/postgresql/pgbackrest-clone\nlog-level-file=off\nio-timeout=30\n"+
		"job-retry=0\nprocess-max=%d\n", MinProcesses)
	for _, number := range p.Repositories {
		options := []string{
			"type=s3", "path=/", fmt.Sprint("s3-bucket=repo", number), "s3-endpoint=" + address.String(), "s3-region=none",
			"s3-uri-style=path", "s3-key=" + p.key, "s3-key-secret=none", "storage-verify-tls=n",
		}
		if p.CipherPass != "" {
			options = append(options, "cipher-type=aes-256-cbc", "cipher-pass="+p.CipherPass)
		}
		for _, option := range options {
			fmt.Fprintf(&text, "repo%d-%s\n", number, option)
		}
	}
	return text.String()
}

func (p *proxy) writeConfig(text string) error {
	return atomicfile.WriteWith(p.configFile, []byte(text), func(file *os.File) error {
		if err := file.Chown(-1, p.group); err != nil {
			return err
		}
		return file.Chmod(0o640)
	})
}
