package command

import (
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/pgrun/pgrun/runner"
)

// Signals work while the output is blocked, for example by ^S or a pager.
func TestSignalsWorkWhileOutputIsBlocked(t *testing.T) {
	stop, never := make(chan struct{}), make(chan struct{})
	ctx, release := handleSignals(t.Context(), stop, func(runner.Event) { <-never })
	defer close(never)
	defer release()
	press := func() {
		if err := syscall.Kill(os.Getpid(), syscall.SIGINT); err != nil {
			t.Fatal(err)
		}
	}
	press()
	<-stop
	if ctx.Err() != nil {
		t.Error("the first signal cuts the connections")
	}
	press()
	<-ctx.Done()
}

// Under nohup the closing of the terminal does not stop a run.
func TestNohupIsRespected(t *testing.T) {
	signal.Ignore(syscall.SIGHUP)
	defer signal.Reset(syscall.SIGHUP)
	stop := make(chan struct{})
	_, release := handleSignals(t.Context(), stop, func(runner.Event) {})
	defer release()
	for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGTERM} {
		if err := syscall.Kill(os.Getpid(), s); err != nil {
			t.Fatal(err)
		}
		select {
		case <-stop:
			if s == syscall.SIGHUP {
				t.Fatal("it stops")
			}
		case <-time.After(map[syscall.Signal]time.Duration{syscall.SIGHUP: 100 * time.Millisecond, syscall.SIGTERM: time.Minute}[s]):
			if s != syscall.SIGHUP {
				t.Fatal("it hears nothing")
			}
		}
	}
}
