//go:build linux

package local

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Announce implements modules.Host.
func (h *Host) Announce(ctx context.Context, addr, path string, t modules.TLS, body func() []byte) (func(), error) {
	if err := checkContext(ctx); err != nil {
		return nil, err
	}
	secure, err := loadTLSConfig(t)
	if err != nil {
		return nil, fmt.Errorf("cannot serve HTTP on %s: %w", addr, err)
	}
	var config net.ListenConfig
	listener, err := config.Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("cannot serve HTTP on %s: %w", addr, err)
	}
	if secure != nil {
		listener = tls.NewListener(listener, secure)
	}
	server := &http.Server{
		ErrorLog: log.New(io.Discard, "", 0), // do not log clients without a certificate
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet || r.URL.Path != path {
				http.NotFound(w, r)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(body())
		}),
		ReadTimeout: 5 * time.Second, WriteTimeout: 5 * time.Second, MaxHeaderBytes: maxHeader,
	}
	server.SetKeepAlivesEnabled(false)
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = server.Serve(listener) // ends with Close
	}()
	var once sync.Once
	stop := func() {
		once.Do(func() {
			// Let running requests finish.
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			defer cancel()
			if server.Shutdown(last) != nil {
				_ = server.Close()
			}
		})
		<-served
	}
	unhook := context.AfterFunc(ctx, stop)
	return func() { unhook(); stop() }, nil
}
