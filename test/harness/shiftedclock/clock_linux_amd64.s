#include "textflag.h"

GLOBL kernelClockGettime<>(SB), NOPTR, $8
GLOBL shift<>(SB), NOPTR, $8

TEXT ·interceptClock(SB), NOSPLIT, $0-9
	MOVB  $0, ret+8(FP)
	MOVQ  runtime·vdsoClockgettimeSym(SB), AX
	TESTQ AX, AX
	JZ    done
	MOVQ  AX, kernelClockGettime<>(SB)
	MOVQ  seconds+0(FP), AX
	MOVQ  AX, shift<>(SB)
	LEAQ  ·shiftedClockGettime(SB), AX
	MOVQ  AX, runtime·vdsoClockgettimeSym(SB)
	MOVB  $1, ret+8(FP)

done:
	RET

// DI has the id of the clock, and SI the address of the timespec.
TEXT ·shiftedClockGettime(SB), NOSPLIT|NOFRAME, $0-0
	MOVQ  kernelClockGettime<>(SB), AX
	TESTL DI, DI // CLOCK_REALTIME is 0
	JZ    realtime
	JMP   AX

realtime:
	PUSHQ SI // this also aligns the stack for C
	CALL  AX
	POPQ  SI
	MOVQ  shift<>(SB), CX
	MOVQ  (CX), CX
	ADDQ  CX, (SI)
	RET
