package remote

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestFMT27AttributesArriveOrStopTheLink(t *testing.T) {
	t.Parallel()
	p := newPair(t, 1)
	attrs := model.Attributes(nil).With(model.TagTest, []byte("a value"))
	produce := func(n int) {
		body := fmt.Sprintf(`{"origin":"o","messages":[{"source_offset":%d,"source_time_ms":0,"payload":%[1]d,"attributes":%q}]}`, n, base64.StdEncoding.EncodeToString(attrs))
		req := must(http.NewRequestWithContext(t.Context(), "POST", p.source.urls[0]+"/v1/topics/"+topic+"/produce/batch", strings.NewReader(body)))(t)
		req.SetBasicAuth("admin", password)
		req.Header.Set("Content-Type", "application/json")
		resp := must(http.DefaultClient.Do(req))(t)
		if _ = resp.Body.Close(); resp.StatusCode != http.StatusAccepted {
			t.Fatal(resp.Status)
		}
	}
	produce(1)
	p.attach(1)
	p.arrived("1")
	var logs []byte
	for _, name := range must(filepath.Glob(filepath.Join(p.target.nodes[0].Dir, "topics", topic, "*", "*.log")))(t) {
		logs = append(logs, must(os.ReadFile(name))(t)...)
	}
	if !bytes.Contains(logs, append(attrs, '1')) {
		t.Error("the target's log lacks the attributes")
	}

	p.link(func(x *exchange) { // as an older target responds
		if bytes.Contains(x.body, []byte(`"attributes"`)) {
			x.refuse(400, `invalid json: json: unknown field "attributes"`)
		} else {
			x.pass()
		}
	})
	produce(2)
	p.await("rejected_record", 1)
}
