package position

import "github.com/narad-mq/narad/internal/base/model"

// Encode returns the content of a position file that holds pos. It is the inverse of Parse.
func Encode(pos model.Position, inc model.Incarnation) []byte {
	pages := slot{seq: 1, incarnation: inc, pos: pos}.append(nil)
	var file []byte
	for page := int64(0); page*pageSize < int64(len(pages)); page++ {
		file = append(file, make([]byte, pageOffset(0, page)-int64(len(file)))...)
		file = append(file, pages[page*pageSize:(page+1)*pageSize]...)
	}
	return file
}
