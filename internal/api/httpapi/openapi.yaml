# The HTTP API of a node. Written in the subset of YAML that tests/conformance reads: block
# mappings and sequences, one-line scalars, and flow sequences of scalars.
openapi: 3.1.0
info:
  title: Narad
  version: 1.0.0
  summary: Durable work queue
  description: "Every GET route but consume answers HEAD as well. A POST, PUT or PATCH must carry Content-Type application/json or application/octet-stream, or a non-empty X-Narad-Client header. A query parameter that asks for something the route does not do (such as delay, ttl or dry_run), an unknown body field, and a body on a route that takes none are rejected with 400. Other unknown query parameters are ignored, and named in the response header X-Narad-Ignored-Parameters. With security off no credentials are needed."
servers:
  - url: http://localhost:7942
security:
  - basic: []
paths:
  /v1/topics:
    get:
      operationId: listTopics
      summary: List topics by name
      parameters:
        - name: limit
          in: query
          description: page size; above 1000 counts as 1000
          schema:
            type: integer
            format: int32
            minimum: 1
            default: 100
        - name: messages
          in: query
          description: with the depth of each topic
          schema:
            type: boolean
            default: false
        - name: page_token
          in: query
          description: the last name of the previous page
          schema:
            type: string
      responses:
        "200":
          description: A page. It may be short or empty while the token is set.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TopicPage"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    post:
      operationId: createTopic
      summary: Create a topic
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateTopic"
      responses:
        "201":
          description: The topic, ready for use; without role unless it is a child.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Topic"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: getTopic
      summary: Describe a topic and its partitions
      parameters:
        - name: partition
          in: query
          description: this partition alone
          schema:
            type: integer
            format: int32
            minimum: 0
      responses:
        "200":
          description: The topic.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TopicDetails"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    patch:
      operationId: alterTopic
      summary: Change a topic
      description: "Applied in three steps: the settings, partitions, schema. Steps before a failing one stay applied. If one setting is rejected, no setting changes."
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/AlterTopic"
      responses:
        "200":
          description: The topic after the change.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Topic"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    delete:
      operationId: deleteTopic
      summary: Delete a topic and its data
      parameters:
        - name: force
          in: query
          description: abandon what remote children have not shipped, or have shipped to a target that is gone
          schema:
            type: boolean
            default: false
      responses:
        "204":
          description: Deleted.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}/schema:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: getSchema
      summary: The topic's schema history, oldest version first
      responses:
        "200":
          description: The history; version 0 and no versions without a schema.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SchemaHistory"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}/messages:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: peek
      summary: Look at unsettled messages without taking any
      parameters:
        - name: state
          in: query
          description: which messages
          schema:
            type: string
            enum: [ready, leased]
            default: ready
        - name: after
          in: query
          description: the next of the previous page
          schema:
            type: string
        - name: limit
          in: query
          description: page size
          schema:
            type: integer
            format: int32
            minimum: 1
            maximum: 1000
            default: 20
        - name: preview_bytes
          in: query
          description: payloads are cut to this
          schema:
            type: integer
            format: int32
            minimum: 0
            maximum: 1048576
            default: 1024
        - name: partition
          in: query
          description: this partition alone
          schema:
            type: integer
            format: int32
            minimum: 0
      responses:
        "200":
          description: A page, by partition and offset. It may be short while next is set.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PeekPage"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
  /v1/topics/{topic}/offsets:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: findOffsets
      summary: The first offset of each partition that was committed at a time or later
      parameters:
        - name: at
          in: query
          required: true
          description: a time (RFC 3339, 2026-01-31, 2026-01-31 23:59:00, in UTC without a zone), Unix seconds or milliseconds, oldest or newest
          schema:
            type: string
        - name: partition
          in: query
          description: this partition alone
          schema:
            type: integer
            format: int32
            minimum: 0
      responses:
        "200":
          description: The offsets; the end of a partition that has nothing so new.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Offsets"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
  /v1/topics/{topic}/replay:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: replay
      summary: Read consecutive stored messages, acked or not, without leases
      parameters:
        - name: partition
          in: query
          required: true
          description: the partition to read
          schema:
            type: integer
            format: int32
            minimum: 0
        - name: offset
          in: query
          required: true
          description: of the first message
          schema:
            type: integer
            format: int64
            minimum: 0
        - name: max
          in: query
          description: messages to return at most
          schema:
            type: integer
            format: int32
            minimum: 1
            maximum: 1000
            default: 100
      responses:
        "200":
          description: Messages from offset on, without receipt handles. A short batch does not mean that the partition ends there.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MessageBatch"
        "204":
          description: The offset is at or past the end.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "410":
          $ref: "#/components/responses/Gone"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
  /v1/topics/{topic}/purge:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: purge
      summary: Settle everything that is ready
      parameters:
        - name: storage
          in: query
          description: also remove what is settled from the disks
          schema:
            type: boolean
            default: false
        - name: acked_only
          in: query
          description: do only that; what is ready stays
          schema:
            type: boolean
            default: false
        - name: partition
          in: query
          description: this partition alone
          schema:
            type: integer
            format: int32
            minimum: 0
        - $ref: "#/components/parameters/client"
      responses:
        "200":
          description: Done on every partition and every copy in sync.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Purged"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}/seek:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: seek
      summary: Deliver everything from a time on, and nothing before
      parameters:
        - name: partition
          in: query
          description: this partition alone
          schema:
            type: integer
            format: int32
            minimum: 0
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/Seek"
      responses:
        "200":
          description: Where each partition goes on.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Offsets"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{parent}/children:
    parameters:
      - $ref: "#/components/parameters/parent"
    get:
      operationId: listChildren
      summary: The parent's children, in the order they were attached, and how far behind each is
      parameters:
        - name: partitions
          in: query
          description: the state of each partition, of remote children
          schema:
            type: boolean
            default: false
        - name: confirmed
          in: query
          description: answer only once the leader has confirmed that the parent is still this one, or that there is none, else 503
          schema:
            type: boolean
            default: false
      responses:
        "200":
          description: The children. Asking opens no log.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Children"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    post:
      operationId: attachChild
      summary: Copy what is committed to the parent into another topic from now on
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/AttachChild"
      responses:
        "200":
          description: The parent after the attach of a local child, or what a dry run found.
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Topic"
                  - $ref: "#/components/schemas/AttachDryRun"
        "201":
          description: The stub of a remote child.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/CreatedStub"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/CheckFailed"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/CheckFailed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{parent}/children/{child}:
    parameters:
      - $ref: "#/components/parameters/parent"
      - $ref: "#/components/parameters/child"
    delete:
      operationId: detachChild
      summary: Stop copying; the child keeps what it has
      parameters:
        - name: force
          in: query
          description: abandon what a remote child has not shipped, or has shipped to a target that is gone
          schema:
            type: boolean
            default: false
      responses:
        "204":
          description: Detached.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{parent}/children/{child}/pause:
    parameters:
      - $ref: "#/components/parameters/parent"
      - $ref: "#/components/parameters/child"
    post:
      operationId: pauseChild
      summary: Stop a remote child where it is
      parameters:
        - $ref: "#/components/parameters/client"
      requestBody:
        required: false
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/PauseChild"
      responses:
        "200":
          description: The stub after the change.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Topic"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{parent}/children/{child}/resume:
    parameters:
      - $ref: "#/components/parameters/parent"
      - $ref: "#/components/parameters/child"
    post:
      operationId: resumeChild
      summary: Check the target of a remote child, and have it go on at once
      parameters:
        - $ref: "#/components/parameters/client"
      requestBody:
        required: false
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ResumeChild"
      responses:
        "200":
          description: The stub after the change.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Topic"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/CheckFailed"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/CheckFailed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{parent}/children/{child}/skip:
    parameters:
      - $ref: "#/components/parameters/parent"
      - $ref: "#/components/parameters/child"
    post:
      operationId: skipRecord
      summary: Give up the record that a remote child is blocked on
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SkipRecord"
      responses:
        "200":
          description: The stub after the change.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Topic"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}/produce:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: produce
      summary: Store one message, the body byte for byte
      parameters:
        - name: key
          in: query
          description: percent-decoded bytes; the same key, the same partition
          schema:
            type: string
        - name: partition
          in: query
          description: overrides key
          schema:
            type: integer
            format: int32
            minimum: 0
        - name: Idempotency-Key
          in: header
          description: names the message; one that comes again within 10 minutes is answered and not stored
          schema:
            type: string
            minLength: 1
            maxLength: 256
        - $ref: "#/components/parameters/committed"
        - name: idempotency_key
          in: query
          description: the same as the header Idempotency-Key
          schema:
            type: string
            minLength: 1
            maxLength: 256
        - name: Content-Encoding
          in: header
          description: the body is decompressed before it is stored
          schema:
            type: string
            enum: [identity, gzip, zstd]
      requestBody:
        required: true
        description: 1 byte to 1 MiB once decompressed, whatever its content type.
        content:
          application/octet-stream:
            schema: {}
          application/json:
            schema: {}
      responses:
        "200":
          description: Committed, with committed=true.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Place"
        "202":
          description: Synced to disk.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}/produce/batch:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: produceBatch
      summary: Store 1 to 1000 messages in order, all or none
      description: key, partition and idempotency_key belong to each message. In the query they are rejected with 400, and so is an Idempotency-Key header.
      parameters:
        - name: Content-Encoding
          in: header
          schema:
            type: string
            enum: [identity, gzip, zstd]
        - $ref: "#/components/parameters/committed"
      requestBody:
        required: true
        description: At most 16 MiB, as sent and decompressed.
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ProduceBatch"
      responses:
        "200":
          description: All committed, with committed=true.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Committed"
        "202":
          description: All synced to disk.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Accepted"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/topics/{topic}/consume:
    parameters:
      - $ref: "#/components/parameters/topic"
    get:
      operationId: consume
      summary: Lease the next message, or a batch; with partition and offset read one without a lease
      description: HEAD is 405 here.
      parameters:
        - name: wait
          in: query
          description: "how long to wait for a message: a Go duration such as 500ms or 10s"
          schema:
            type: string
            default: 0s
        - name: partition
          in: query
          description: this partition alone
          schema:
            type: integer
            format: int32
            minimum: 0
        - name: offset
          in: query
          description: read this stored message, leased or not, acked or not; needs partition
          schema:
            type: integer
            format: int64
            minimum: 0
        - name: since
          in: query
          description: as offset, the first message committed then or later; a time (RFC 3339, 2026-01-31, 2026-01-31 23:59:00, in UTC without a zone), Unix seconds or milliseconds, oldest or newest
          schema:
            type: string
        - name: max
          in: query
          description: answer with a batch of at most this many; needs an X-Narad-Client header, excludes offset
          schema:
            type: integer
            format: int32
            minimum: 1
            maximum: 100
        - name: X-Narad-Client
          in: header
          description: any text, such as the name of your program; required with max
          schema:
            type: string
            minLength: 1
            default: openapi
      responses:
        "200":
          description: A message, or with max a batch.
          headers:
            X-Narad-Wait-Clamped:
              description: The wait that was used, when the one asked for is longer than the node allows.
              schema:
                type: string
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Message"
                  - $ref: "#/components/schemas/MessageBatch"
        "204":
          description: Nothing within wait, or an offset not reached yet.
          headers:
            X-Narad-Wait-Clamped:
              description: As with 200.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "410":
          $ref: "#/components/responses/Gone"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
  /v1/topics/{topic}/ack:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: ack
      summary: Acknowledge one message, or up to 100; they are not delivered again
      parameters:
        - $ref: "#/components/parameters/receiptHandle"
        - name: extend
          in: query
          description: the older form of the routes extend (true or 1) and nack (0); false or absent acks
          schema:
            type: string
            enum: ["false", "true", "0", "1"]
        - $ref: "#/components/parameters/client"
      requestBody:
        required: false
        description: The batch form, at most 64 KiB.
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/AckBatch"
      responses:
        "200":
          description: One result per handle, in order.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AckResults"
        "204":
          description: Done.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "410":
          $ref: "#/components/responses/Gone"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
  /v1/topics/{topic}/nack:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: nack
      summary: Give back one message, or up to 100, to be delivered again
      parameters:
        - $ref: "#/components/parameters/receiptHandle"
        - $ref: "#/components/parameters/client"
      requestBody:
        required: false
        description: The batch form, at most 64 KiB.
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/AckBatch"
      responses:
        "200":
          description: One result per handle, in order.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AckResults"
        "204":
          description: Done.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "410":
          $ref: "#/components/responses/Gone"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
  /v1/topics/{topic}/extend:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: extend
      summary: Restart one lease, or up to 100, for the topic's visibility timeout
      parameters:
        - $ref: "#/components/parameters/receiptHandle"
        - $ref: "#/components/parameters/client"
      requestBody:
        required: false
        description: The batch form, at most 64 KiB.
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/AckBatch"
      responses:
        "200":
          description: One result per handle, in order.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AckResults"
        "204":
          description: Done.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "410":
          $ref: "#/components/responses/Gone"
        "413":
          $ref: "#/components/responses/TooLarge"
        "415":
          $ref: "#/components/responses/MediaType"
        "421":
          $ref: "#/components/responses/Moved"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "502":
          $ref: "#/components/responses/NoAnswer"
        "503":
          $ref: "#/components/responses/OwnerUnavailable"
  /v1/users:
    get:
      operationId: listUsers
      summary: List users by name
      responses:
        "200":
          description: Every user.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: "#/components/schemas/User"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    post:
      operationId: createUser
      summary: Create a user
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateUser"
      responses:
        "201":
          description: The user.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/User"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/users/{username}:
    parameters:
      - $ref: "#/components/parameters/username"
    get:
      operationId: getUser
      summary: One user
      responses:
        "200":
          description: The user.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/User"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    delete:
      operationId: deleteUser
      summary: Delete a user; its topics lose their owner
      responses:
        "204":
          description: Deleted.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/users/{username}/grants:
    parameters:
      - $ref: "#/components/parameters/username"
    put:
      operationId: setGrants
      summary: Replace a user's grants
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SetGrants"
      responses:
        "200":
          description: The user.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/User"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/users/{username}/password:
    parameters:
      - $ref: "#/components/parameters/username"
    put:
      operationId: setPassword
      summary: Change a password
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SetPassword"
      responses:
        "204":
          description: Changed. The old password fails from the next request on.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/remotes:
    get:
      operationId: listRemotes
      summary: List remotes by name
      parameters:
        - name: nodes
          in: query
          description: Ask every member how it has the remotes.
          schema:
            type: boolean
            default: true
      responses:
        "200":
          description: Every remote.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RemoteList"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    post:
      operationId: createRemote
      summary: Add a cluster that this one may send to
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateRemote"
      responses:
        "201":
          description: The remote. Nothing was sent to it.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Remote"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Precondition"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/remotes/{name}:
    parameters:
      - $ref: "#/components/parameters/remote"
    get:
      operationId: getRemote
      summary: One remote
      parameters:
        - name: nodes
          in: query
          description: Ask every member how it has the remotes.
          schema:
            type: boolean
            default: true
      responses:
        "200":
          description: The remote.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Remote"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    patch:
      operationId: updateRemote
      summary: Change a remote; url, username and ca_pem only with password
      description: If another user set the last password, a new one needs url, and ca_pem if the remote has one; else 409.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/RemoteSettings"
      responses:
        "200":
          description: The remote.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Remote"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Precondition"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
    delete:
      operationId: deleteRemote
      summary: Delete a remote
      parameters:
        - name: force
          in: query
          description: Even while remote children use it.
          schema:
            type: boolean
            default: false
      responses:
        "204":
          description: Deleted.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Precondition"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/remotes/{name}/test:
    parameters:
      - $ref: "#/components/parameters/remote"
    post:
      operationId: testRemote
      summary: Check that a topic of a remote can take records
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TestRemote"
      responses:
        "200":
          description: The verdict, pass or fail.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RemoteVerdict"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/reencrypt-remotes:
    post:
      operationId: reencryptRemotes
      summary: Seal the passwords of remotes under the current cluster secret
      parameters:
        - $ref: "#/components/parameters/client"
      responses:
        "200":
          description: What became of each remote.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Reencrypted"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "409":
          $ref: "#/components/responses/Conflict"
        "412":
          $ref: "#/components/responses/Precondition"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/members:
    get:
      operationId: listMembers
      summary: List the members of the cluster, as this node knows them
      parameters:
        - name: detail
          in: query
          description: also ask every member about itself, for at most 2 s in all
          schema:
            type: boolean
            default: false
      responses:
        "200":
          description: Every member record, by id.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MemberList"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/members/{id}/forget:
    parameters:
      - name: id
        in: path
        required: true
        schema:
          type: string
          pattern: "^[A-Za-z0-9._-]{1,128}$"
    post:
      operationId: forgetServer
      summary: Remove a Raft server that never became a member
      description: It touches no data. A server with a member record, or named by an assignment, is refused.
      parameters:
        - $ref: "#/components/parameters/client"
      responses:
        "200":
          description: Removed.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Forgotten"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "501":
          $ref: "#/components/responses/TooOld"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/members/{id}/decommission:
    parameters:
      - name: id
        in: path
        required: true
        schema:
          type: string
          pattern: "^[A-Za-z0-9._-]{1,128}$"
    post:
      operationId: decommission
      summary: Have a member leave the cluster
      description: It takes no more messages, its copies move to the others, and then it is removed. Refused, with the reasons, where that could not end.
      parameters:
        - name: dry_run
          in: query
          description: change nothing, and say whether it could leave
          schema:
            type: boolean
            default: false
        - name: accept_loss
          in: query
          description: for a dead member whose volume is gone; give up what only that had
          schema:
            type: boolean
            default: false
        - $ref: "#/components/parameters/client"
      responses:
        "200":
          description: The answer to a dry run.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DecommissionCheck"
        "204":
          description: It leaves.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "501":
          $ref: "#/components/responses/TooOld"
        "503":
          $ref: "#/components/responses/Unavailable"
    delete:
      operationId: abortDecommission
      summary: Have a member stay after all
      responses:
        "204":
          description: It stays.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "501":
          $ref: "#/components/responses/TooOld"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/backup:
    post:
      operationId: backup
      summary: Take a backup of the whole cluster
      parameters:
        - name: without
          in: query
          description: Members that are down, with commas between them, of which what they have accepted and not handed on is left out.
          schema:
            type: string
        - $ref: "#/components/parameters/client"
      responses:
        "200":
          description: The archive, as it is read. If the backup fails on its way, the connection ends before the answer does.
          content:
            application/octet-stream:
              schema:
                type: string
                format: binary
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/moves:
    get:
      operationId: listMoves
      summary: List the copies of partitions that are on their way
      parameters:
        - name: detail
          in: query
          schema:
            type: boolean
            default: false
      responses:
        "200":
          description: Every move, by topic and partition.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MoveList"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/partitions:
    get:
      operationId: listPartitions
      summary: List who leads each partition, and who has a copy
      parameters:
        - name: limit
          in: query
          description: topics in the answer
          schema:
            type: integer
            format: int32
            minimum: 1
            maximum: 1000
            default: 100
        - name: page_token
          in: query
          description: next_page_token of the page before
          schema:
            type: string
      responses:
        "200":
          description: The partitions of a page of topics, by name and index.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PartitionList"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/moves/{topic}/{partition}/abort:
    post:
      operationId: abortMove
      summary: Have a partition stay where it is
      description: For a move that is made for the sake of balance. Other partitions may move in its place.
      parameters:
        - $ref: "#/components/parameters/topic"
        - name: partition
          in: path
          required: true
          schema:
            type: integer
            format: int32
        - $ref: "#/components/parameters/client"
      responses:
        "204":
          description: Done.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "501":
          $ref: "#/components/responses/TooOld"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/partitions/{topic}/{partition}/recover:
    post:
      operationId: recoverPartition
      summary: Go on from a copy that is not in sync
      description: Refused while a member answers that has every committed message.
      parameters:
        - $ref: "#/components/parameters/topic"
        - name: partition
          in: path
          required: true
          schema:
            type: integer
            format: int32
        - name: from
          in: query
          required: true
          description: the member whose copy is to lead
          schema:
            type: string
        - name: accept_loss
          in: query
          required: true
          description: must be true; the messages that the copy lacks are given up
          schema:
            type: boolean
        - $ref: "#/components/parameters/client"
      responses:
        "204":
          description: Done.
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "404":
          $ref: "#/components/responses/NotFound"
        "409":
          $ref: "#/components/responses/Conflict"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "501":
          $ref: "#/components/responses/TooOld"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/cluster/rebalance:
    post:
      operationId: rebalance
      summary: Have copies set out now that should be on another member
      description: The cluster does so by itself within seconds of a change, at most 8 partitions at a time.
      parameters:
        - name: dry_run
          in: query
          description: change nothing, and list all that is to move in the end, up to 1000 partitions
          schema:
            type: boolean
            default: false
        - $ref: "#/components/parameters/client"
      responses:
        "200":
          description: What sets out by it.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MoveList"
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "403":
          $ref: "#/components/responses/Forbidden"
        "415":
          $ref: "#/components/responses/MediaType"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "501":
          $ref: "#/components/responses/TooOld"
        "503":
          $ref: "#/components/responses/Unavailable"
  /v1/openapi.yaml:
    get:
      operationId: getOpenAPI
      summary: This document
      responses:
        "200":
          description: The document.
          content:
            application/yaml:
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Refused"
        "401":
          $ref: "#/components/responses/Unauthorized"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
  /healthz:
    get:
      operationId: healthz
      summary: Whether the process runs and is to go on running
      security: []
      responses:
        "200":
          description: It does.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Status"
        "503":
          $ref: "#/components/responses/Unavailable"
  /readyz:
    get:
      operationId: readyz
      summary: Whether the node can do its part
      security: []
      responses:
        "200":
          description: It can.
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Status"
        "503":
          $ref: "#/components/responses/Unavailable"
  /metrics:
    get:
      operationId: metrics
      summary: Series for Prometheus
      description: Only on http.metrics_addr once that is set; needs no credentials with http.metrics_unauthenticated.
      responses:
        "200":
          description: The series.
          content:
            text/plain:
              schema:
                type: string
        "401":
          $ref: "#/components/responses/Unauthorized"
        "429":
          $ref: "#/components/responses/TryLater"
        "500":
          $ref: "#/components/responses/Failed"
        "503":
          $ref: "#/components/responses/Unavailable"
components:
  securitySchemes:
    basic:
      type: http
      scheme: basic
  parameters:
    client:
      name: X-Narad-Client
      in: header
      required: true
      description: any text, such as the name of your program; a request that has no JSON body gets 415 without it
      schema:
        type: string
        minLength: 1
        default: openapi
    receiptHandle:
      name: receipt_handle
      in: query
      description: one handle; leave it out to send a list in the body
      schema:
        type: string
    remote:
      name: name
      in: path
      required: true
      schema:
        type: string
    parent:
      name: parent
      in: path
      required: true
      schema:
        type: string
        pattern: "^[A-Za-z0-9._-]{1,200}$"
    child:
      name: child
      in: path
      required: true
      schema:
        type: string
        pattern: "^[A-Za-z0-9._-]{1,200}$"
    topic:
      name: topic
      in: path
      required: true
      schema:
        type: string
        pattern: "^[A-Za-z0-9._-]{1,200}$"
    committed:
      name: committed
      in: query
      description: answer 200 once consumers can get what was produced, and where it is
      schema:
        type: boolean
    username:
      name: username
      in: path
      required: true
      schema:
        type: string
        pattern: "^[A-Za-z0-9._-]{1,64}$"
  responses:
    Refused:
      description: The request breaks a rule; do not repeat it.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    Unauthorized:
      description: No credentials, or wrong ones.
      headers:
        WWW-Authenticate:
          schema:
            type: string
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    Forbidden:
      description: A right is missing; the text says which.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    NotFound:
      description: There is no such topic, user or server.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    Conflict:
      description: The current state does not allow it; read it again.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    CheckFailed:
      description: A member cannot check the target, or something else answers in its place.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    Gone:
      description: The lease has ended, or the record is no longer there.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    Precondition:
      description: The settings or the release of a node do not allow it.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    TooLarge:
      description: The body or a message is too large.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    MediaType:
      description: Neither an accepted Content-Type nor X-Narad-Client, or a Content-Encoding that the route does not take.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    Moved:
      description: The partition moved during the request; retry.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    TryLater:
      description: Too much in flight for this identity, or too many failed logins; retry after Retry-After.
      headers:
        Retry-After:
          description: seconds
          schema:
            type: integer
            format: int32
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    Failed:
      description: The node failed; a produce may still be delivered.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    TooOld:
      description: The leader runs a release that does not know the operation.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
    NoAnswer:
      description: The owner of the partition did not answer; an ack may have been applied. Retry.
      content:
        text/plain:
          schema:
            type: string
    OwnerUnavailable:
      description: Not now; retry. In plain text, when the owner of the partition is down or was not reached.
      headers:
        Retry-After:
          description: seconds, where it is known
          schema:
            type: integer
            format: int32
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
        text/plain:
          schema:
            type: string
    Unavailable:
      description: Not now, or not here, as this node is behind the others; retry, elsewhere if there are other nodes.
      headers:
        Retry-After:
          description: seconds, where it is known
          schema:
            type: integer
            format: int32
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
  schemas:
    MemberList:
      type: object
      required: [members]
      properties:
        members:
          type: array
          items:
            $ref: "#/components/schemas/Member"
    Member:
      type: object
      required: [id, addr, status, draining, owned_partitions, copies, outbound_moves, voter, leader, heartbeat_age_seconds]
      properties:
        id:
          type: string
        addr:
          type: string
          description: host:port of its API
        zone:
          type: string
          description: its cluster.zone, if it has one
        release:
          type: string
          description: the release it last said it runs
        status:
          type: string
          enum: [alive, dead, unknown]
          description: as the leader found; unknown where the node that answers sees none
        unreachable:
          type: boolean
          description: true if the member has not responded to the leader's heartbeats for 2 s, or if it is the leader and the node that responds cannot connect to it; omitted otherwise. The status stays alive for the first 30 s
        draining:
          type: boolean
          description: being decommissioned
        owned_partitions:
          type: integer
          format: int32
        copies:
          type: integer
          format: int32
          description: of partitions that others lead
        outbound_moves:
          type: integer
          format: int32
          description: copies on their way to another member
        voter:
          type: boolean
          description: counts toward the quorum
        leader:
          type: boolean
        heartbeat_age_seconds:
          type: number
          description: by the clock of the node that answers
        node_status:
          $ref: "#/components/schemas/NodeStatus"
        status_error:
          type: string
          description: with detail, why there is no node_status
        decommission_blocked:
          type: array
          description: what keeps it from leaving, while it is being decommissioned
          items:
            $ref: "#/components/schemas/Blocker"
    Blocker:
      type: object
      required: [code, message]
      properties:
        code:
          type: string
          enum: [below_min_voters, no_healthy_majority, no_receivers, owner_dead, node_status_unavailable, held_back]
        message:
          type: string
          description: for people, with the numbers
    DecommissionCheck:
      type: object
      required: [member, would_decommission, reasons, owned_partitions, copies]
      properties:
        member:
          type: string
        would_decommission:
          type: boolean
        reasons:
          type: array
          description: against it
          items:
            $ref: "#/components/schemas/Blocker"
        owned_partitions:
          type: integer
          format: int32
        copies:
          type: integer
          format: int32
          description: of partitions that others lead
    NodeStatus:
      type: object
      description: with detail, what the member says of itself; its field moves is deprecated in favour of listMoves
    Forgotten:
      type: object
      required: [id, voter]
      properties:
        id:
          type: string
        voter:
          type: boolean
          description: it counted toward the quorum
    MoveList:
      type: object
      required: [moves]
      properties:
        moves:
          type: array
          items:
            $ref: "#/components/schemas/Move"
    Move:
      type: object
      required: [topic, partition, from, to, reason]
      properties:
        topic:
          type: string
        partition:
          type: integer
          format: int32
        from:
          type: string
          description: empty for one copy more
        to:
          type: string
          description: empty for one copy fewer
        from_status:
          type: string
          enum: [alive, dead, draining, not_a_member]
        to_status:
          type: string
          enum: [alive, dead, draining, not_a_member]
        reason:
          type: string
          enum: [rebalance, drain, repair, replicas]
        started_at:
          type: string
          format: date-time
        blocked:
          type: string
          enum: [source_dead, target_dead, target_not_member, target_stuck]
          description: target_stuck with detail alone
        copied_bytes:
          type: integer
          format: int64
          description: with detail, of a copy that is being made
        remaining_bytes:
          type: integer
          format: int64
    PartitionList:
      type: object
      required: [next_page_token, partitions]
      properties:
        next_page_token:
          type: string
          description: empty on the last page
        partitions:
          type: array
          items:
            $ref: "#/components/schemas/PartitionPlace"
    PartitionPlace:
      type: object
      required: [topic, partition, leader, replicas, in_sync, epoch, wanted]
      properties:
        topic:
          type: string
        partition:
          type: integer
          format: int32
        leader:
          type: string
          description: empty while nobody does
        replicas:
          type: array
          description: members meant to have a copy, the preferred leader first
          items:
            type: string
        in_sync:
          type: array
          description: members that have every committed message
          items:
            type: string
        epoch:
          type: integer
          format: int64
          description: grows with every change
        wanted:
          type: integer
          format: int32
          description: copies that its topic is to have; `replicas` follows a change of that within seconds
    Error:
      type: object
      required: [error, code]
      properties:
        error:
          type: string
          description: for people
        class:
          type: string
          description: of remote_check_failed, what is wrong
        checks:
          type: array
          description: of remote_check_failed, what each member found
          items:
            $ref: "#/components/schemas/RemoteCheck"
        reasons:
          type: array
          description: of a conflict that rejects a decommission, what its dry run lists
          items:
            $ref: "#/components/schemas/Blocker"
        blocked_at:
          $ref: "#/components/schemas/BlockedRecord"
        lag_messages:
          type: integer
          format: int64
          description: of unshipped_records, committed and not at the target
        lag_complete:
          type: boolean
          description: of unshipped_records, every partition has reported, and no member came or went meanwhile
        dispatch_backlog:
          type: object
          description: of unshipped_records, accepted and not committed, by member
        not_answering:
          type: array
          description: of unshipped_records, members whose backlog is not known
          items:
            type: string
        code:
          type: string
          description: for programs; docs/errors.md says what each means
          enum:
            - invalid_argument
            - invalid_json
            - message_required
            - messages_required
            - too_many_messages
            - invalid_base64
            - unknown_encoding
            - invalid_key
            - invalid_idempotency_key
            - client_header_required
            - receipt_handle_required
            - invalid_receipt_handle
            - too_many_receipt_handles
            - body_unreadable
            - body_too_large
            - message_too_large
            - unsupported_media_type
            - unsupported_content_encoding
            - authentication_required
            - invalid_credentials
            - forbidden
            - too_many_failed_attempts
            - authentication_busy
            - authentication_unavailable
            - user_not_found
            - user_exists
            - remote_not_found
            - remote_exists
            - remote_changed
            - remote_in_use
            - precondition_failed
            - old_release
            - too_many_remote_writes
            - origin_unsettled
            - topic_not_found
            - topic_exists
            - topic_name_taken
            - topic_changed
            - delayed_child
            - remote_child
            - remote_check_failed
            - not_blocked
            - unshipped_records
            - idempotency_key_reused
            - idempotency_key_unsettled
            - too_many_idempotency_keys
            - schema_version_conflict
            - conflict
            - lease_gone
            - offset_aged_out
            - record_unreadable
            - not_linked
            - not_owner
            - owner_down
            - owner_unreachable
            - ack_not_delivered
            - ack_unanswered
            - member_not_found
            - not_implemented
            - too_many_in_flight
            - client_closed_request
            - internal
            - format_version
            - disk_reserve
            - node_draining
            - overloaded
            - schema_busy
            - batch_body_budget
            - control_plane_unavailable
            - outcome_unknown
            - incomplete
            - not_enough_replicas
            - all_members_draining
            - not_ready
            - shutting_down
    Status:
      type: object
      required: [status]
      properties:
        status:
          type: string
          enum: [ok, ready]
        degraded:
          type: array
          items:
            type: string
            enum: [raft_tls_certificate_expired, raft_tls_ca_expired]
    Topic:
      type: object
      required: [name, id, partitions, retention_ms, visibility_timeout_ms, max_in_flight_per_partition, max_acked_ahead_per_partition, created_at]
      properties:
        name:
          type: string
        id:
          type: string
          description: this life of the name
          pattern: "^[0-9a-f]{16}$"
        restore_id:
          type: string
          description: of a topic that came from a backup; another after each restore
          pattern: "^[0-9a-f]{32}$"
        partitions:
          type: integer
          format: int32
        retention_ms:
          type: integer
          format: int64
          description: 0 keeps forever
        visibility_timeout_ms:
          type: integer
          format: int64
          description: length of a lease
        max_in_flight_per_partition:
          type: integer
          format: int64
        max_acked_ahead_per_partition:
          type: integer
          format: int64
          description: gaps among its acked messages at which a partition delivers only what is in them
        created_at:
          type: integer
          format: int64
          description: Unix seconds
        replicas:
          type: integer
          format: int32
          description: copies that each partition is to have; absent for one
        min_in_sync:
          type: integer
          format: int32
          description: copies that have to have a message before it is visible; absent for one copy
        owner:
          type: string
        role:
          type: string
          enum: [standalone, parent, child]
        children:
          type: array
          description: of a parent, in the order they were attached
          items:
            type: string
        parent:
          type: string
          description: of a child
        attach_epoch:
          type: string
          description: of a child; new on each attach
          pattern: "^[0-9a-f]{16}$"
        fanout_delay_ms:
          type: integer
          format: int64
          description: of a delay child
        remote:
          $ref: "#/components/schemas/RemoteChild"
        attach_offsets:
          type: array
          description: of a child; where its copy begins, by partition of the parent
          items:
            type: integer
            format: int64
    Children:
      type: object
      required: [parent, parent_id, children]
      properties:
        parent:
          type: string
        parent_id:
          type: string
          description: the parent's life
        parent_restore_id:
          type: string
          description: the parent's restore_id, if it has one
        children:
          type: array
          items:
            $ref: "#/components/schemas/ChildStatus"
    ChildStatus:
      type: object
      required: [name, delay_ms, lag_messages, lag_complete]
      properties:
        name:
          type: string
        delay_ms:
          type: integer
          format: int64
        lag_messages:
          type: integer
          format: int64
          description: committed to the parent and not in the child yet
        lag_complete:
          type: boolean
          description: false while a partition does not report; the lag is a lower bound then
        remote:
          $ref: "#/components/schemas/RemoteChild"
        paused:
          type: boolean
          description: this and all below are of remote children
        state:
          type: string
          description: of the worst partition; running, paused, unknown, or why nothing is sent
        needs_attention:
          type: boolean
          description: the state lasts until a person acts
        advice:
          type: string
          description: what is wrong, and the way out
        lag_seconds:
          type: number
          description: the recovery point, the age of the oldest record that the target lacks
        retention_headroom_seconds:
          type: number
          description: until retention may take that record; absent if it never does
        source_drained:
          type: boolean
          description: all before the start offsets is acked in the parent
        blocked_at:
          $ref: "#/components/schemas/BlockedRecord"
        target_verified_at:
          type: [string, "null"]
          description: the oldest of the last checks that the owners passed
        last_success_at:
          type: [string, "null"]
          description: when the target last accepted records
        partitions:
          type: array
          description: with partitions=true
          items:
            $ref: "#/components/schemas/RemotePartition"
    RemoteChild:
      type: object
      required: [name, topic, lanes]
      properties:
        name:
          type: string
          description: of the remote
        topic:
          type: string
          description: the target
        target_id:
          type: string
          description: the id of the target that was attached, and after a dot its restore_id if it has one
        from:
          type: string
          enum: [attach, unconsumed, earliest]
        lanes:
          type: integer
          format: int32
        paused:
          type: boolean
        pause_reason:
          type: string
        paused_by:
          type: string
          description: for admins
        paused_at_ms:
          type: integer
          format: int64
        skip:
          type: object
          description: offsets that were given up, by partition
        skip_committed_at_ms:
          type: object
          description: when each of those records was committed, by partition and offset; a later record of that offset is not given up
        created_by:
          type: string
          description: for admins
    RemotePartition:
      type: object
      required: [partition, node, start_offset, state]
      properties:
        partition:
          type: integer
          format: int32
        node:
          type: string
        start_offset:
          type: integer
          format: int64
        next_offset:
          type: [integer, "null"]
          format: int64
          description: the first that the target may lack; null where the owner did not report
        high_watermark:
          type: [integer, "null"]
          format: int64
        ack_frontier:
          type: [integer, "null"]
          format: int64
          description: the first that is not acked in the parent
        state:
          type: string
        last_success_at:
          type: [string, "null"]
        blocked_at:
          $ref: "#/components/schemas/BlockedRecord"
    BlockedRecord:
      type: [object, "null"]
      required: [partition, offset, state]
      properties:
        partition:
          type: integer
          format: int32
        offset:
          type: integer
          format: int64
        state:
          type: string
          enum: [rejected_record, record_too_large]
        committed_at_ms:
          type: integer
          format: int64
          description: when it was committed to the parent, in Unix milliseconds
    CreatedStub:
      allOf:
        - $ref: "#/components/schemas/Topic"
        - type: object
          properties:
            warnings:
              type: array
              items:
                type: string
    AttachDryRun:
      type: object
      required: [dry_run, attach_offsets, checks, warnings]
      properties:
        dry_run:
          type: boolean
        attach_offsets:
          type: array
          items:
            type: integer
            format: int64
        checks:
          type: array
          items:
            $ref: "#/components/schemas/RemoteCheck"
        warnings:
          type: array
          items:
            type: string
        capabilities:
          $ref: "#/components/schemas/RemoteCapabilities"
    PauseChild:
      type: object
      properties:
        reason:
          type: string
          description: printable, 256 bytes at most
    ResumeChild:
      type: object
      properties:
        accept_target:
          type: boolean
          description: also if the target was made again or restored
    SkipRecord:
      type: object
      required: [partition, offset]
      properties:
        partition:
          type: integer
          format: int32
        offset:
          type: integer
          format: int64
    AttachChild:
      type: object
      required: [child]
      properties:
        child:
          type: string
        delay_ms:
          type: integer
          format: int64
          description: fixed as long as the child is attached
        remote:
          type: string
          description: makes a remote child; the fields below need it
        remote_topic:
          type: string
          description: the target, by default named like the parent
        from:
          type: string
          enum: [attach, unconsumed, earliest]
        lanes:
          type: integer
          format: int32
          description: requests in flight for each partition, 1 (the default) to 8
        dry_run:
          type: boolean
    TopicPage:
      type: object
      required: [next_page_token, topics]
      properties:
        next_page_token:
          type: string
          description: empty at the end
        topics:
          type: array
          items:
            $ref: "#/components/schemas/ListedTopic"
    ListedTopic:
      allOf:
        - $ref: "#/components/schemas/Topic"
        - type: object
          properties:
            messages:
              $ref: "#/components/schemas/Depth"
            partial:
              type: boolean
              description: some partition is not counted
    Depth:
      type: object
      required: [ready, leased, oldest_ready_age_ms, oldest_unsettled_age_ms]
      properties:
        ready:
          type: integer
          format: int64
        leased:
          type: integer
          format: int64
        oldest_ready_age_ms:
          type: integer
          format: int64
          description: since its commit; 0 without any
        oldest_unsettled_age_ms:
          type: integer
          format: int64
          description: the same, ready or leased
        pending:
          type: integer
          format: int64
          description: accepted and not yet visible to consumers; only of a whole topic, and absent when 0
    PeekPage:
      type: object
      required: [messages, next]
      properties:
        messages:
          type: array
          items:
            $ref: "#/components/schemas/Peeked"
        missing_partitions:
          type: array
          description: that did not answer
          items:
            type: integer
            format: int32
        next:
          type: string
          description: empty at the end
    Peeked:
      allOf:
        - $ref: "#/components/schemas/Message"
        - type: object
          required: [payload_truncated, size, age_ms, lease_ends_in_ms]
          properties:
            payload_truncated:
              type: boolean
            size:
              type: integer
              format: int32
              description: bytes of the whole payload
            age_ms:
              type: integer
              format: int64
            lease_ends_in_ms:
              type: integer
              format: int64
              description: 0 of a ready one
    Offsets:
      type: object
      required: [offsets]
      properties:
        offsets:
          type: array
          items:
            $ref: "#/components/schemas/PartitionOffset"
        missing_partitions:
          type: array
          description: that did not answer
          items:
            type: integer
            format: int32
    PartitionOffset:
      type: object
      required: [partition, offset]
      properties:
        partition:
          type: integer
          format: int32
        offset:
          type: integer
          format: int64
    Purged:
      type: object
      required: [purged]
      properties:
        purged:
          type: integer
          format: int64
          description: ready messages that were settled
        freed_bytes:
          type: integer
          format: int64
          description: of one copy
        kept:
          type: integer
          format: int64
          description: records that a purge of storage had to leave
    Seek:
      type: object
      required: [to]
      properties:
        to:
          type: string
          description: a time (RFC 3339, 2026-01-31, 2026-01-31 23:59:00, in UTC without a zone), Unix seconds or milliseconds, oldest or newest; at most a minute in the future
    TopicDetails:
      allOf:
        - $ref: "#/components/schemas/Topic"
        - type: object
          required: [schema_version, messages, partition_stats]
          properties:
            schema_version:
              type: integer
              format: int32
              description: 0 without a schema
            schema: {}
            messages:
              $ref: "#/components/schemas/Depth"
            partition_stats:
              type: array
              items:
                $ref: "#/components/schemas/PartitionStats"
            partial:
              type: boolean
              description: some entry stands for an owner that did not answer
    PartitionStats:
      type: object
      required: [index, segments, oldest_offset, next_offset, high_watermark, size_bytes, owner_node, status]
      properties:
        index:
          type: integer
          format: int32
        segments:
          type: integer
          format: int32
        oldest_offset:
          type: integer
          format: int64
        next_offset:
          type: integer
          format: int64
        high_watermark:
          type: integer
          format: int64
          description: one past the last visible offset
        first_unsettled_offset:
          type: integer
          format: int64
          description: the first offset that is not acked
        size_bytes:
          type: integer
          format: int64
        oldest_segment_at:
          type: integer
          format: int64
          description: Unix seconds
        owner_node:
          type: string
        status:
          type: string
          enum: [ok, under_replicated, owner_unavailable, waiting_for_leader]
          description: under_replicated serves, with fewer copies in sync than the topic is to have; the last two have zeros for numbers
        owner_liveness:
          type: string
          enum: [dead, unreachable, unknown, unassigned]
        messages:
          $ref: "#/components/schemas/Depth"
        replicas:
          type: array
          description: nodes meant to hold a copy, the preferred leader first; absent where there never was another one than the owner's
          items:
            type: string
        in_sync:
          type: array
          description: nodes that hold every committed message
          items:
            type: string
        epoch:
          type: integer
          format: int64
          description: grows with each change of who leads, is to hold a copy or is in sync
        behind_bytes:
          type: object
          description: what each copy lacks that is being made, by node
          additionalProperties:
            type: integer
            format: int64
        stuck:
          type: array
          description: those of these nodes whose copies have got no further for a minute, and the one that has refused the lead for as long
          items:
            type: string
    CreateTopic:
      type: object
      required: [name]
      properties:
        name:
          type: string
        partitions:
          type: integer
          format: int32
        retention_ms:
          type: integer
          format: int64
        visibility_timeout_ms:
          type: integer
          format: int64
        max_in_flight_per_partition:
          type: integer
          format: int64
        max_acked_ahead_per_partition:
          type: integer
          format: int64
        replicas:
          type: integer
          format: int32
          description: copies of each partition, each on another node
        min_in_sync:
          type: integer
          format: int32
          description: copies that have to have a message before it is visible; 0 is most of replicas
        schema:
          type: [object, boolean]
          description: a JSON Schema, or true
        parent:
          type: string
          description: make it a child of this topic
        fanout_delay_ms:
          type: integer
          format: int64
          description: of a child
        owner:
          type: string
          description: ignored
    AlterTopic:
      type: object
      properties:
        visibility_timeout_ms:
          type: integer
          format: int64
          description: of leases taken or extended from now on; 0 is the default
        retention_ms:
          type: integer
          format: int64
        max_in_flight_per_partition:
          type: integer
          format: int64
        max_acked_ahead_per_partition:
          type: integer
          format: int64
        replicas:
          type: integer
          format: int32
          description: up and down; the partitions follow
        min_in_sync:
          type: integer
          format: int32
          description: 0 is most of replicas
        partitions:
          type: integer
          format: int32
          description: more than there are
        schema:
          type: [object, boolean, "null"]
          description: the next version; null removes the schema
        schema_base_version:
          type: integer
          format: int32
          description: apply schema only on this version; 0 is none
    SchemaHistory:
      type: object
      required: [topic, version, versions]
      properties:
        topic:
          type: string
        version:
          type: integer
          format: int32
        versions:
          type: array
          items:
            type: object
            required: [version, schema]
            properties:
              version:
                type: integer
                format: int32
              schema:
                type: [object, boolean]
    ProduceBatch:
      type: object
      required: [messages]
      properties:
        origin:
          description: names an ordered stream, of which nothing is stored twice; one batch of it at a time. Choose one that nobody can guess and keep it secret, for whoever knows it can have later messages taken for repeats
          type: string
          minLength: 1
          maxLength: 256
        topic_id:
          description: with origin, the id that the topic must have, and after a dot its restore_id if it has one
          type: string
        messages:
          type: array
          minItems: 1
          maxItems: 1000
          items:
            type: object
            required: [payload]
            properties:
              payload:
                description: any JSON, stored as written; base64 with payload_encoding base64
              payload_encoding:
                type: string
                enum: [base64, json]
              key:
                type: string
              key_encoding:
                type: string
                enum: [base64]
              partition:
                type: integer
                format: int32
              source_offset:
                type: integer
                format: int64
                description: required with origin; rises
                minimum: 0
              source_time_ms:
                type: integer
                format: int64
                description: required with origin; when the source stored it; does not fall
                minimum: 0
              attributes:
                type: string
                description: only with origin; what a remote child sends of a message besides key and payload. Opaque, in base64
              idempotency_key:
                description: as the header of a single produce
                type: string
                minLength: 1
                maxLength: 256
    Accepted:
      type: object
      required: [accepted]
      properties:
        accepted:
          type: integer
          format: int32
    Place:
      type: object
      required: [partition, offset]
      properties:
        partition:
          type: integer
          format: int32
        offset:
          type: integer
          format: int64
    Committed:
      type: object
      required: [accepted, positions]
      properties:
        accepted:
          type: integer
          format: int32
        positions:
          description: Of each message, in the order of the batch.
          type: array
          items:
            $ref: "#/components/schemas/Place"
    Message:
      type: object
      required: [topic, partition, offset, payload, timestamp]
      properties:
        topic:
          type: string
        partition:
          type: integer
          format: int32
        offset:
          type: integer
          format: int64
        key:
          type: string
        key_encoding:
          type: string
          enum: [base64]
        payload:
          description: the JSON that was stored as it stands, or text or base64 in a string; JSON that common parsers cannot read (over 100 levels deep, a number over 1000 characters, half a surrogate pair) comes as text
        payload_encoding:
          type: string
          enum: [base64, json]
          description: what a string is, base64 or the JSON string that was stored; absent when it is text
        timestamp:
          type: integer
          format: int64
          description: commit time, Unix seconds
        receipt_handle:
          type: string
          description: of the lease; absent when read by offset
        delivery_count:
          type: integer
          format: int32
          description: 1 for the first delivery; absent when read by offset
    MessageBatch:
      type: object
      required: [messages]
      properties:
        messages:
          type: array
          minItems: 1
          items:
            $ref: "#/components/schemas/Message"
    AckBatch:
      type: object
      required: [receipt_handles]
      properties:
        receipt_handles:
          type: array
          minItems: 1
          maxItems: 100
          items:
            type: string
    AckResults:
      type: object
      required: [results]
      properties:
        results:
          type: array
          items:
            type: object
            required: [status]
            properties:
              status:
                type: integer
                format: int32
                description: what the single form would have answered
              error:
                type: string
              code:
                type: string
    RemoteSettings:
      type: object
      properties:
        url:
          type: string
          maxLength: 2048
        username:
          type: string
        password:
          description: 24 to 72 bytes
          type: string
          writeOnly: true
        ca_pem:
          description: 1 to 16 certificates; empty for the roots of the system
          type: string
        limits:
          $ref: "#/components/schemas/RemoteLimits"
    CreateRemote:
      allOf:
        - $ref: "#/components/schemas/RemoteSettings"
        - type: object
          required: [name, url, username, password]
          properties:
            name:
              type: string
              pattern: "^[a-z][a-z0-9-]{0,62}$"
    RemoteLimits:
      type: object
      properties:
        max_in_flight:
          type: integer
          format: int32
          minimum: 1
          maximum: 256
          default: 32
        request_timeout_ms:
          type: integer
          format: int64
          minimum: 5000
          maximum: 120000
          default: 30000
        idle_conn_timeout_ms:
          type: integer
          format: int64
          minimum: 1000
          maximum: 300000
          default: 30000
        conn_max_age_ms:
          type: integer
          format: int64
          minimum: 10000
          maximum: 3600000
          default: 300000
        check_interval_ms:
          type: integer
          format: int64
          minimum: 10000
          maximum: 3600000
          default: 60000
        compression:
          type: string
          enum: [none, zstd]
    Remote:
      type: object
      required: [name, id, url, username, password, credential_version, limits, revision, created_at, created_by, links]
      properties:
        name:
          type: string
        id:
          type: string
        url:
          type: string
        username:
          type: string
        password:
          type: object
          required: [fingerprint, set_at, set_by, key_version]
          properties:
            fingerprint:
              type: string
            set_at:
              type: string
              format: date-time
            set_by:
              type: string
            key_version:
              type: string
        credential_version:
          type: integer
          format: int64
        ca_pem_sha512:
          type: string
        limits:
          $ref: "#/components/schemas/RemoteLimits"
        revision:
          type: integer
          format: int64
        created_at:
          type: string
          format: date-time
        created_by:
          type: string
        links:
          type: array
          items:
            description: parent/child
            type: string
        nodes:
          type: array
          items:
            $ref: "#/components/schemas/RemoteOnNode"
    RemoteOnNode:
      type: object
      required: [node, state]
      properties:
        node:
          type: string
        state:
          type: string
          enum: [ready, stale, credential_unreadable, node_insecure, missing, unknown]
        credential_version:
          type: integer
          format: int64
        key_version:
          type: string
        fingerprint:
          type: string
        last_ok_at:
          type: string
          format: date-time
        last_error:
          description: class of the last batch or check, if it failed
          type: string
        rtt_ms:
          description: of the last connect; only with remotes.allowed_hosts
          type: number
        server_cert_not_after:
          type: string
          format: date-time
    RemoteList:
      type: object
      required: [allowlist, remotes]
      properties:
        allowlist:
          type: string
          enum: [set, none]
        key:
          type: object
          properties:
            key_version:
              type: string
            first_sealed_at:
              type: string
              format: date-time
            seals:
              type: integer
              format: int64
        remotes:
          type: array
          items:
            $ref: "#/components/schemas/Remote"
        lingering:
          type: array
          items:
            type: object
            required: [name, holding]
            properties:
              name:
                description: a deleted remote
                type: string
              holding:
                type: array
                items:
                  description: a member that still has it
                  type: string
        not_answering:
          type: array
          items:
            type: string
    TestRemote:
      type: object
      required: [topic]
      properties:
        topic:
          description: at the remote
          type: string
        source:
          description: the topic here that is to be copied
          type: string
    RemoteVerdict:
      type: object
      required: [remote, result, checks]
      properties:
        remote:
          type: string
        result:
          type: string
          enum: [pass, fail]
        class:
          description: why it failed
          type: string
        advice:
          type: string
        checks:
          type: array
          items:
            $ref: "#/components/schemas/RemoteCheck"
        warnings:
          type: array
          items:
            type: string
        capabilities:
          $ref: "#/components/schemas/RemoteCapabilities"
    RemoteCheck:
      type: object
      required: [node, result]
      properties:
        node:
          type: string
        result:
          type: string
          enum: [pass, fail]
        class:
          description: why it failed
          type: string
        credential_version:
          type: integer
          format: int64
        target_id:
          type: string
        rtt_ms:
          description: of the last connect; only with remotes.allowed_hosts
          type: number
        server_cert_not_after:
          type: string
          format: date-time
    RemoteCapabilities:
      type: object
      required: [max_messages, zstd, origins]
      properties:
        max_messages:
          type: integer
          format: int32
        zstd:
          type: boolean
        origins:
          type: boolean
    Reencrypted:
      type: object
      required: [reencrypted, already_current, failed]
      properties:
        key_version:
          type: string
        reencrypted:
          type: array
          items:
            type: string
        already_current:
          type: array
          items:
            type: string
        failed:
          type: array
          items:
            type: object
            required: [name, reason]
            properties:
              name:
                type: string
              reason:
                type: string
                enum: [key_unknown, open_failed]
    User:
      type: object
      required: [username, created_at_ms, updated_at_ms]
      properties:
        username:
          type: string
        grants:
          type: array
          items:
            $ref: "#/components/schemas/Grant"
        root:
          type: boolean
        created_at_ms:
          type: integer
          format: int64
        updated_at_ms:
          type: integer
          format: int64
    Grant:
      type: object
      required: [action]
      properties:
        action:
          type: string
          enum: [produce, consume, read, create, admin]
        patterns:
          type: array
          description: topic names, or prefixes that end in an asterisk; none with admin
          items:
            type: string
    CreateUser:
      type: object
      required: [username, password]
      properties:
        username:
          type: string
        password:
          type: string
          description: 1 to 72 bytes without NUL
        grants:
          type: array
          items:
            $ref: "#/components/schemas/Grant"
    SetGrants:
      type: object
      required: [grants]
      properties:
        grants:
          type: array
          items:
            $ref: "#/components/schemas/Grant"
    SetPassword:
      type: object
      required: [new_password]
      properties:
        new_password:
          type: string
          description: 1 to 72 bytes without NUL
        current_password:
          type: string
          description: needed of who is no admin
