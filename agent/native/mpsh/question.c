#define _GNU_SOURCE
#include "question.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

struct answer question_send(const char *socket_name, const struct question *question) {
  struct answer answer = {0};
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  const size_t length = strlen(socket_name);
  memcpy(address.sun_path + 1, socket_name, length);
  const int file = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
  if (file < 0) return answer;
  const bool sent = connect(file, (struct sockaddr *)&address, (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + length)) == 0 &&
                    send(file, question, sizeof *question, MSG_NOSIGNAL) == sizeof *question;
  if (sent && question->kind == QUESTION_SLOT)
    while (recv(file, &answer, sizeof answer - 1, 0) < 0 && errno == EINTR) {}
  close(file);
  return answer;
}
