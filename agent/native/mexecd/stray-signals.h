/* All jobs on this machine end with mexecd, so a signal that was meant for another process, as by `pkill mexec`, must not end it. */
#ifndef PROVISION_STRAY_SIGNALS_H
#define PROVISION_STRAY_SIGNALS_H

/* Makes this process ignore signals, except for the SIGTERM with which init stops it. Its children are not affected. */
void stray_signals_ignore(void);

#endif
