package auth

import "testing"

func TestOwnHost(t *testing.T) {
	for host, own := range map[string]bool{
		"localhost": true, "LOCALHOST.:1": true, "broker:1": true, "a.localhost:1": true, "host.docker.internal:1": true,
		"192.0.2.1": true, "192.0.2.1:1": true, "[::1]": true, "[::1]:1": true, "[::ffff:192.0.2.1]:1": true,
		"": false, ":1": false, "other.example": false, "other.example:1": false, "localhost.example:1": false, "192.0.2.1.example:1": false,
	} {
		if OwnHost(host) != own {
			t.Errorf("%q is own: %v", host, !own)
		}
	}
}
