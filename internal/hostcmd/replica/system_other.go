//go:build !linux

package replica

import "syscall"

func endWithParent() *syscall.SysProcAttr { return nil }

func mayCompress(string) bool { return false }
