package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// Versions has the lowest and the highest version of each API.
type Versions map[int16][2]int16

// CommonVersions returns the versions that all the brokers advertise and kmsg knows.
func CommonVersions(addrs ...string) (Versions, error) {
	common := Versions{}
	for key := range int16(kmsg.MaxKey + 1) {
		if req := kmsg.RequestForKey(key); req != nil {
			common[key] = [2]int16{0, req.MaxVersion()}
		}
	}
	for _, addr := range addrs {
		apis, err := advertised(addr)
		if err != nil {
			return nil, err
		}
		left := Versions{}
		for _, api := range apis {
			have, ok := common[api.ApiKey]
			if lowest, highest := max(have[0], api.MinVersion), min(have[1], api.MaxVersion); ok && lowest <= highest {
				left[api.ApiKey] = [2]int16{lowest, highest}
			}
		}
		common = left
	}
	return common, nil
}

func advertised(addr string) ([]kmsg.ApiVersionsResponseApiKey, error) {
	c, err := Dial(addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	resp, err := c.Do(&kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "gregor-compat", ClientSoftwareVersion: "1"})
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.ApiVersionsResponse).ApiKeys, nil
}
