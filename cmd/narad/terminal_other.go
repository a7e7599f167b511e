//go:build !linux && !darwin

package main

import (
	"errors"
	"os"
)

func isTerminal(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && f.Name() != os.DevNull
}

func hideTyping(*os.File) (restore func() error, err error) { return nil, errors.ErrUnsupported }
