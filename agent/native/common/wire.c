#include "wire.h"

#include <stdlib.h>
#include <string.h>

void *must(void *memory) {
  if (memory == NULL) {
    fputs("mexec: out of memory\n", stderr);
    _Exit(255);
  }
  return memory;
}

void buffer_reserve(struct buffer *buffer, size_t more) {
  if (buffer->start + buffer->length + more <= buffer->capacity) return;
  if (buffer->start > 0) {
    memmove(buffer->data, buffer->data + buffer->start, buffer->length);
    buffer->start = 0;
    if (buffer->length + more <= buffer->capacity) return;
  }
  size_t capacity = buffer->capacity < 4096 ? 4096 : buffer->capacity;
  while (capacity < buffer->length + more) capacity *= 2;
  buffer->data = must(realloc(buffer->data, capacity));
  buffer->capacity = capacity;
}

void buffer_add(struct buffer *buffer, const void *bytes, size_t length) {
  if (length == 0) return;
  buffer_reserve(buffer, length);
  memcpy(buffer->data + buffer->start + buffer->length, bytes, length);
  buffer->length += length;
}

void buffer_add8(struct buffer *buffer, uint8_t value) { buffer_add(buffer, &value, 1); }

void buffer_add16(struct buffer *buffer, uint16_t value) {
  const uint8_t bytes[2] = {(uint8_t)value, (uint8_t)(value >> 8)};
  buffer_add(buffer, bytes, sizeof bytes);
}

void buffer_add32(struct buffer *buffer, uint32_t value) {
  buffer_add16(buffer, (uint16_t)value);
  buffer_add16(buffer, (uint16_t)(value >> 16));
}

void buffer_add64(struct buffer *buffer, uint64_t value) {
  buffer_add32(buffer, (uint32_t)value);
  buffer_add32(buffer, (uint32_t)(value >> 32));
}

void buffer_take(struct buffer *buffer, size_t length) {
  buffer->start += length;
  buffer->length -= length;
  if (buffer->length > 0) return;
  buffer->start = 0;
  /* Frees a large buffer once it is empty, so that one burst does not hold memory forever. */
  if (buffer->capacity > 4 * CHUNK) {
    free(buffer->data);
    buffer->data = NULL;
    buffer->capacity = 0;
  }
}

void add_frame(struct buffer *buffer, enum frame type, const void *payload, size_t length) {
  buffer_add32(buffer, (uint32_t)length);
  buffer_add8(buffer, (uint8_t)type);
  buffer_add(buffer, payload, length);
}

void add_mux_frame(struct buffer *buffer, enum frame type, uint32_t stream, const void *payload, size_t length) {
  buffer_add32(buffer, (uint32_t)length);
  buffer_add8(buffer, (uint8_t)type);
  buffer_add32(buffer, stream);
  buffer_add(buffer, payload, length);
}

uint16_t read16(const uint8_t *bytes) { return (uint16_t)(bytes[0] | bytes[1] << 8); }

uint32_t read32(const uint8_t *bytes) { return read16(bytes) | (uint32_t)read16(bytes + 2) << 16; }

uint64_t read64(const uint8_t *bytes) { return read32(bytes) | (uint64_t)read32(bytes + 4) << 32; }
