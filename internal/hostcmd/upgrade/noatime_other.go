//go:build !linux

package upgrade

const noAccessTime = 0
