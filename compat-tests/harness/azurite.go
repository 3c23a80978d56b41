package harness

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// AzureAccount and AzureKey are made up, for Azurite.
const AzureAccount, AzureKey = "account", "bWFkZS11cC1rZXk="

// StartAzurite installs Microsoft's emulator of Azure Blob Storage, starts it on loopback without a container, and returns its address.
func StartAzurite() (address string, stop func(), err error) {
	modules, err := nodeModules("azurite")
	if err != nil {
		return "", nil, err
	}
	server := exec.Command(filepath.Join(modules, ".bin", "azurite-blob"), "--blobHost", "127.0.0.1", "--blobPort", "0",
		"--disableTelemetry", "--inMemoryPersistence", "--silent", "--skipApiVersionCheck")
	server.Dir, server.Stderr, server.Env = modules, os.Stderr, append(os.Environ(), "AZURITE_ACCOUNTS="+AzureAccount+":"+AzureKey)
	output, err := server.StdoutPipe()
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		return "", nil, err
	}
	stop = func() {
		_ = server.Process.Kill()
		_ = server.Wait() // reports the kill
	}
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if _, address, ready := strings.Cut(lines.Text(), "listens on http://"); ready {
			go io.Copy(io.Discard, output)
			return address, stop, nil
		}
	}
	stop()
	return "", nil, errors.New("the emulator Azurite did not start")
}
